package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// sourceKey is the key of the stream's metadata that has the ID of the log whose messages were moved to it.
	sourceKey = "stan.source"
	// movePage is the number of messages that are on their way to the stream at a time.
	movePage = 1024
	// moveOverhead exceeds what a stream counts for a moved message beyond what its channel did: JetStream's record,
	// and the header with the expected sequence.
	moveOverhead = 96
)

// Source is the log that a channel had before it was bridged.
type Source struct {
	store.Log
	Delete func(context.Context) error
	// Transformed reports whether an ingest transform selects a subject.
	Transformed func(subject string) bool
}

// moveSource creates the stream with the source's messages and sequences, and deletes the source. It can be repeated
// after an interruption. Until it is done the stream listens on a private subject, so no client takes a sequence.
func (l *Log) moveSource(ctx context.Context) error {
	if err := l.Source.Refresh(ctx); err != nil {
		return err
	}
	state, id := l.Source.State(), fmt.Sprintf("%x", l.Source.ID())
	if state.Last == 0 {
		return l.Source.Delete(ctx)
	}
	private := "_STAN.bridge." + id
	info, err := l.info(ctx)
	if errors.Is(err, api.ErrStreamNotFound) {
		config := l.newConfig()
		config.Subjects = []string{private}
		config.SubjectTransform = &api.SubjectTransform{Source: private, Destination: l.Channel}
		config.FirstSeq = state.First
		if config.MaxBytes > 0 {
			config.MaxBytes = max(config.MaxBytes, int64(state.Bytes+state.Messages*moveOverhead))
		}
		config.Metadata = map[string]string{sourceKey: id}
		info, err = l.jetStream(ctx).CreateStream(config)
	}
	switch {
	case err != nil:
		return err
	case info.Config.Metadata[sourceKey] != id:
		return errors.New("the stream exists already, so the channel's sequences cannot be kept; name a new stream")
	case slices.Contains(info.Config.Subjects, private):
		if info.State.LastSeq < state.Last && l.Source.Transformed(private) {
			return errors.New(`an ingest transform would run on them again; add "_STAN.>" to its option except`)
		}
		if err := l.copyMessages(ctx, private, info.State.LastSeq, state.Last); err != nil {
			return err
		}
		config := l.newConfig()
		config.FirstSeq = info.Config.FirstSeq
		config.MaxBytes = info.Config.MaxBytes
		config.Metadata = map[string]string{sourceKey: id}
		if err := l.jetStream(ctx).Call(jsclient.StreamUpdate, l.Stream, config, nil); err != nil {
			return err
		}
		l.Log.Info(fmt.Sprintf("Channel %q has moved to stream %q", l.Channel, l.Stream))
	}
	return l.Source.Delete(ctx)
}

// copyMessages copies the messages above done, up to last. A sequence that the source lacks is published empty and
// then deleted.
func (l *Log) copyMessages(ctx context.Context, subject string, done, last uint64) error {
	var f storage.Frame
	for done < last {
		if err := l.Source.Read(ctx, done+1, movePage, &f); err != nil {
			return err
		}
		var page []natsconn.Outgoing
		var fillers []uint64
		for records := f.Records; done < last && len(page) < movePage && (len(records) > 0 || len(f.Records) == 0); {
			var r storage.Record
			if len(records) > 0 && records[0].Seq == done+1 {
				r, records = records[0], records[1:]
			} else {
				fillers = append(fillers, done+1)
			}
			w := header.Extend(nil, r.Header)
			w.AddUint("Nats-Expected-Last-Sequence", done)
			page = append(page, natsconn.Outgoing{Subject: []byte(subject), Header: w.End(), Body: r.Payload})
			done++
		}
		if err := l.publishPage(ctx, page); err != nil {
			return err
		}
		for _, seq := range fillers {
			if err := l.jetStream(ctx).DeleteMessage(l.Stream, seq); err != nil {
				l.Log.Warn(fmt.Sprintf("Stream %q may keep an empty message %d: %v", l.Stream, seq, err))
			}
		}
	}
	return nil
}

// publishPage publishes messages that each expect the one before, and waits until all are stored.
func (l *Log) publishPage(ctx context.Context, page []natsconn.Outgoing) error {
	results := make(chan error, len(page))
	inbox, cancel := l.requester.Inbox(func(m *natsconn.Message) {
		if outcome, ok := parseAck(m, l.Stream); ok && len(results) < cap(results) {
			results <- outcome.Err
		}
	})
	defer cancel()
	for i := range page {
		page[i].Reply = []byte(inbox)
	}
	if err := l.requester.Send(page); err != nil {
		return err
	}
	ctx, stop := context.WithTimeoutCause(ctx, publishTimeout, errNoAnswer)
	defer stop()
	for range page {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
