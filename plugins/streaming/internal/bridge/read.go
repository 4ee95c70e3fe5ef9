package bridge

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxPageBytes ends a page of messages.
const maxPageBytes = 512 << 10

// Read fills f with up to n messages from a sequence on. f is empty if there are none.
func (l *Log) Read(ctx context.Context, from uint64, n int, f *storage.Frame) error {
	f.Reset()
	if err := l.unavailable(); err != nil {
		return err
	}
	l.mu.Lock()
	direct := l.direct
	l.mu.Unlock()
	if direct {
		if l.readDirect(ctx, from, n, f); len(f.Records) > 0 {
			return nil
		}
	}
	// A replica that answers direct gets may be behind, so only the leader can say that there is no message.
	state := l.State()
	r, err := l.getNext(ctx, api.MsgGetRequest{Seq: from})
	if r == nil && (err == nil || isRejection(err)) && from <= state.Last && natsconn.IsExternal(l.Network) {
		// A deliver transform of the NATS server may hide the next message, and with it all later ones.
		r, err = &storage.Record{Seq: min(max(from, state.First), state.Last), Time: store.Withheld}, nil
	}
	if r != nil {
		f.Add(r, storage.AllFields)
	}
	return err
}

// readDirect adds the messages of one batched direct get to f, up to the first that is lost or malformed.
func (l *Log) readDirect(ctx context.Context, from uint64, n int, f *storage.Frame) {
	request := fmt.Appendf(nil, `{"seq":%d,"next_by_subj":">","batch":%d,"max_bytes":%d}`, from, n, maxPageBytes)
	var previous uint64
	subject := l.jetStream(ctx).Subject(jsclient.DirectGet, l.Stream)
	_ = l.requester.RequestMany(ctx, subject, nil, request, requestTimeout, func(m *natsconn.Message) bool {
		r, after, ok := parseDirect(m, l.Stream)
		if !ok || after != previous || r.Seq < from {
			return false
		}
		previous = r.Seq
		f.Add(&r, storage.AllFields)
		return len(f.Records) < n
	}) // the messages before an error are valid
}

// parseDirect returns the message in a response to a direct get, and the sequence of the one before it in the batch.
// It refuses the response of a mirror, which answers for its upstream and may have only some of its messages.
func parseDirect(m *natsconn.Message, stream string) (r storage.Record, previous uint64, ok bool) {
	if _, status := header.Status(m.Header); status {
		return r, 0, false
	}
	var responder, seq, last, stamp []byte
	for name, value := range header.Fields(m.Header) { // the server's fields follow any that were stored
		switch string(name) {
		case "Nats-Stream":
			responder = value
		case "Nats-Sequence":
			seq = value
		case "Nats-Last-Sequence":
			last = value
		case "Nats-Time-Stamp":
			stamp = value
		}
	}
	if string(responder) != stream {
		return r, 0, false
	}
	var at time.Time
	var err error
	if r.Seq, err = strconv.ParseUint(string(seq), 10, 63); err != nil || at.UnmarshalText(stamp) != nil {
		return r, 0, false
	}
	previous, _ = strconv.ParseUint(string(last), 10, 63) // it is missing if the server knows no batches
	r.Time, r.Header, r.Payload = at.UnixNano(), m.Header, m.Data
	return r, previous, true
}

// getNext asks the stream's leader for the first message from a position on. It returns nil if there is none.
func (l *Log) getNext(ctx context.Context, position api.MsgGetRequest) (*storage.Record, error) {
	position.NextFor = ">"
	m, err := l.jetStream(ctx).Message(l.Stream, position)
	if m == nil {
		return nil, err
	}
	return &storage.Record{Seq: m.Seq, Time: m.Time.UnixNano(), Header: m.Header, Payload: m.Data}, nil
}

// Seek returns the sequence of the first message at or after t, or 0 if there is none.
func (l *Log) Seek(ctx context.Context, t time.Time) (uint64, error) {
	r, err := l.getNext(ctx, api.MsgGetRequest{StartTime: new(t.UTC())})
	if r == nil {
		return 0, err
	}
	return r.Seq, nil
}
