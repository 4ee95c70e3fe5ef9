package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/sdk/storage"
)

// Sizes of snapshots on their way, in bytes, and how long each step waits for whoever gets one.
const (
	leastChunk, usualChunk, mostChunk    = 1 << 10, 128 << 10, 1 << 20
	leastWindow, usualWindow, mostWindow = 1 << 10, 8 << 20, 32 << 20

	snapshotListener = 2 * time.Second
	snapshotAnswer   = 5 * time.Second
)

// snapshotStream answers STREAM.SNAPSHOT. The snapshot itself follows the answer.
func (r *request) snapshotStream(answer *api.SnapshotResponse) error {
	if api.Blank(r.body) {
		return api.ErrBadRequest
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	var asked api.SnapshotRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	if !subject.ValidPublish(asked.DeliverSubject) {
		return api.ErrSnapshotDeliverSubjectInvalid
	}
	sn, err := s.snapshot(r, !asked.NoConsumers)
	if err != nil {
		return clientError(err, api.ErrStreamSnapshot)
	}
	sn.client, sn.to = r.js.clientInfo(r.client, r.from), []byte(asked.DeliverSubject)
	answer.Config, answer.State = s.configuration(), &sn.state
	sn.size(asked.ChunkSize, asked.WindowSize)
	r.afterwards = func() { r.js.aside(sn.run) }
	return nil
}

// snapshot settles what belongs into a copy of the stream.
func (s *stream) snapshot(ctx context.Context, withConsumers bool) (*snapshot, error) {
	err := s.engine.Barrier(ctx)
	if err != nil {
		return nil, err
	}
	sn := &snapshot{stream: s, state: s.state(), copied: unwatched}
	if withConsumers {
		if sn.consumers, sn.documents, err = s.consumers.backup(sn.state.LastSeq); err != nil {
			return nil, err
		}
	}
	sn.state.Consumers = len(sn.consumers) // whoever reads the copy expects exactly so many
	return sn, nil
}

// snapshot is a copy of a stream on its way to a client.
type snapshot struct {
	stream    *stream
	state     api.StreamState
	consumers []string
	documents [][]byte // of the consumers
	copied    func(messages int)
	client    *api.ClientInfo
	to        []byte // the subject that the client listens to

	service *broker.Service // hears of chunks that have arrived
	replies string          // begins the subjects by which it does
	slots   chan struct{}   // one for each chunk on its way
	chunk   []byte          // the next one, as far as it goes
	sent    int             // whole chunks
}

// size settles how large chunks are and how many may be on their way.
func (sn *snapshot) size(chunk, window int) {
	within := func(size, least, usual, most int) int {
		if size <= 0 {
			size = usual
		}
		return min(max(size, least), most)
	}
	chunk = within(chunk, leastChunk, usualChunk, mostChunk)
	window = within(window, leastWindow, usualWindow, mostWindow)
	sn.chunk = make([]byte, 0, chunk)
	sn.slots = make(chan struct{}, max(window/chunk, 1))
}

// Why a snapshot ends early, as its client is told.
var (
	errNoInterest = errors.New("408 No Interest")
	errNoFlow     = errors.New("408 No Flow Response")
)

// run sends the snapshot.
func (sn *snapshot) run(ctx context.Context) {
	s := sn.stream
	start := s.js.Clock.Now().UTC()
	s.tell("SNAPSHOT_CREATE", func() any {
		return &api.SnapshotCreateAdvisory{Advisory: s.advisory(advisoryType + "snapshot_create"), Stream: s.name, State: sn.state, Client: sn.client}
	})
	err := sn.send(ctx)
	s.send([]broker.Outgoing{sn.last(err)})
	s.tell("SNAPSHOT_COMPLETE", func() any {
		a := &api.SnapshotCompleteAdvisory{
			Advisory: s.advisory(advisoryType + "snapshot_complete"), Stream: s.name, Start: start, End: s.js.Clock.Now().UTC(), Client: sn.client,
		}
		if err != nil {
			a.Error = discreet(err).Error()
		}
		return a
	})
}

// last is the message at the end.
func (sn *snapshot) last(err error) broker.Outgoing {
	switch {
	case errors.Is(err, errNoInterest), errors.Is(err, errNoFlow):
		return status(sn.to, statusWriter(err.Error()))
	case err != nil:
		sn.stream.log.Warn("A snapshot failed", "error", err)
		return status(sn.to, statusWriter("500 "+discreet(err).Error()))
	case sn.sent > 0:
		return status(sn.to, statusWriter("204"))
	}
	return broker.Outgoing{Subject: sn.to}
}

// send sends everything but the end.
func (sn *snapshot) send(ctx context.Context) error {
	var err error
	if sn.service, err = sn.stream.broker.NewService(broker.ServiceOptions{Name: "snapshot", Handle: sn.arrived}); err != nil {
		return err
	}
	defer sn.service.Close()
	sn.replies = "$JS.SNAPSHOT.ACK." + sn.stream.name + "." + nuid.Next() + "."
	if err := sn.service.Subscribe(sn.stream.account, sn.replies+"*.*", ""); err != nil {
		return err
	}
	if err := sn.awaitListener(ctx); err != nil {
		return err
	}
	if err := sn.write(ctx, sending{ctx, sn}); err != nil {
		return err
	}
	if len(sn.chunk) > 0 {
		return sn.deliver(nil)
	}
	return nil
}

// awaitListener waits for the client to subscribe, for a while: its subscription may have wildcards.
func (sn *snapshot) awaitListener(ctx context.Context) error {
	const pause = 20 * time.Millisecond
	for range snapshotListener / pause {
		if sn.stream.broker.Listens(sn.stream.account, string(sn.to), "") {
			return nil
		}
		if err := sn.pause(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

func (sn *snapshot) pause(ctx context.Context, d time.Duration) error {
	over, release := sn.stream.js.Clock.After(d)
	defer release()
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// arrived hears that a chunk has.
func (sn *snapshot) arrived(*broker.Message) {
	select {
	case <-sn.slots:
	default:
	}
}

// write writes the archive, up to the last message that the state tells of.
func (sn *snapshot) write(ctx context.Context, to io.Writer) error {
	state, err := json.Marshal(&sn.state)
	if err != nil {
		return err
	}
	w, err := archive.NewWriter(to, state)
	if err != nil {
		return err
	}
	for i, name := range sn.consumers {
		if err := w.Consumer(name, sn.documents[i]); err != nil {
			return err
		}
	}
	if err := sn.writeMessages(ctx, w); err != nil {
		return err
	}
	return w.Close()
}

func (sn *snapshot) writeMessages(ctx context.Context, w *archive.Writer) error {
	var page storage.Frame
	q := &engine.Lookup{Select: engine.From, Seq: sn.state.FirstSeq, Messages: seriesMessages, Bytes: seriesBytes}
	for q.Seq <= sn.state.LastSeq {
		if _, err := sn.stream.engine.Get(ctx, q, &page); errors.Is(err, engine.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		for i := range page.Records {
			m := &page.Records[i]
			if m.Seq > sn.state.LastSeq {
				return nil
			}
			if err := w.Message(&archive.Item{Name: string(m.Subject), Seq: m.Seq, Time: m.Time, Header: m.Header, Payload: m.Payload}); err != nil {
				return err
			}
			q.Seq = m.Seq + 1
		}
		sn.copied(len(page.Records))
	}
	return nil
}

// sending is the snapshot as a writer.
type sending struct {
	context.Context
	*snapshot
}

// Write implements io.Writer: it sends what has become a whole chunk.
func (w sending) Write(p []byte) (int, error) {
	written := len(p)
	for len(p) > 0 {
		n := copy(w.chunk[len(w.chunk):cap(w.chunk)], p)
		w.chunk, p = w.chunk[:len(w.chunk)+n], p[n:]
		if len(w.chunk) == cap(w.chunk) {
			if err := w.whole(w); err != nil {
				return written - len(p), err
			}
		}
	}
	return written, nil
}

// whole sends a whole chunk as soon as there is a slot for it.
func (sn *snapshot) whole(ctx context.Context) error {
	select {
	case sn.slots <- struct{}{}:
	default:
		late, release := sn.stream.js.Clock.After(snapshotAnswer)
		defer release()
		select {
		case sn.slots <- struct{}{}:
		case <-late:
			return errNoFlow
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	sn.sent++
	return sn.deliver([]byte(sn.replies + strconv.Itoa(len(sn.chunk)) + "." + strconv.Itoa(sn.sent)))
}

func (sn *snapshot) deliver(reply []byte) error {
	batch := []broker.Outgoing{{Subject: sn.to, Reply: reply, Body: sn.chunk}}
	if err := sn.service.Send(sn.stream.account, batch); err != nil {
		return fmt.Errorf("sending a chunk: %w", err)
	}
	sn.chunk = sn.chunk[:0]
	if !batch[0].Reached {
		return errNoInterest
	}
	return nil
}
