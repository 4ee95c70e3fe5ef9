package online

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file is the client of STREAM.SNAPSHOT. It keeps no more than a few megabytes in memory.

const (
	chunkPrefix = "$JS.SNAPSHOT."
	// chunkBytes is the largest chunk of a snapshot or restore.
	chunkBytes = 256 << 10
	// stallTime is how long a server waits for an acknowledgement in a snapshot, or for a chunk of a restore.
	stallTime = 5 * time.Second
	// keepAliveTime is how often the command checks that it has sent the server something since the last check.
	keepAliveTime = time.Second
)

// snapshotFlow says how much of a snapshot may be under way.
type snapshotFlow struct {
	chunkBytes, windowBytes int
	// maxEarlyAcks is how many chunks may be acknowledged before they are read, to keep the server from giving up.
	maxEarlyAcks int
}

var (
	fastFlow = snapshotFlow{chunkBytes: chunkBytes, windowBytes: 2 << 20}
	// Each early acknowledgement brings another chunk. These are so small that even a slow reader keeps up with that.
	slowFlow = snapshotFlow{chunkBytes: 2 << 10, windowBytes: 512 << 10, maxEarlyAcks: 4096}
)

// snapshot yields the items of a stream's archive. An error is the last item.
func (c *client) snapshot(ctx context.Context, stream string, withConsumers bool) iter.Seq2[*archive.Item, error] {
	return func(yield func(*archive.Item, error) bool) {
		endpoint := "STREAM.SNAPSHOT." + stream
		ctx, stop := c.watchers.Watch(ctx, func(err error) error { return requestFailure(chunkPrefix, err) })
		defer stop()
		chunks := c.newChunkReader(ctx)
		subscription, err := c.conn.Subscribe(c.conn.NewInbox(), chunks.receive)
		if err != nil {
			yield(nil, &requestError{c.side, endpoint, err})
			return
		}
		defer func() { _ = subscription.Unsubscribe() }() // fails only if the connection is closed
		request := api.SnapshotRequest{
			DeliverSubject: subscription.Subject, NoConsumers: !withConsumers,
			ChunkSize: chunks.flow.chunkBytes, WindowSize: chunks.flow.windowBytes,
		}
		if err := c.callWithin(ctx, bulkTimeout, endpoint, &request, nil); err != nil {
			yield(nil, err)
			return
		}
		go repeat(chunks.ctx, keepAliveTime, chunks.keepAlive)
		for item, err := range archive.Read(chunks) {
			if chunks.ctx.Err() != nil { // a slow reader would need minutes for what has arrived, and then fail
				err = context.Cause(chunks.ctx)
			}
			if err != nil {
				yield(nil, &requestError{c.side, endpoint, err})
				return
			}
			if !yield(item, nil) {
				return
			}
		}
	}
}

// repeat calls do at an interval until ctx ends.
func repeat(ctx context.Context, interval time.Duration, do func()) {
	for wait.Sleep(ctx, interval) {
		do()
	}
}

func (c *client) chunkSize() int { return int(min(c.conn.MaxPayload(), chunkBytes)) }

// scan passes each message of a stream to take. The message is valid only during the call.
func (c *client) scan(ctx context.Context, stream string, take func(*archive.Item)) error {
	for item, err := range c.snapshot(ctx, stream, false) {
		if err != nil {
			return err
		}
		if item.Kind == archive.Message {
			take(item)
		}
	}
	return nil
}

func messageOf(item *archive.Item) *transfer.Message {
	return &transfer.Message{
		Seq: item.Seq, Time: item.Time, Subject: []byte(item.Name), Header: item.Header, Payload: item.Payload,
	}
}

// chunkReader reads the chunks of a snapshot, and acknowledges each when it begins to read it.
type chunkReader struct {
	from    *client
	flow    snapshotFlow
	ctx     context.Context
	cancel  context.CancelCauseFunc
	arrived chan *nats.Msg // has room for all that the server may send
	unread  []byte
	err     error // ends the archive

	mu           sync.Mutex // guards the following
	replies      []string   // of the chunks that have arrived and are not acknowledged
	earlyAcks    int        // how many acknowledged chunks are still in arrived
	hasRecentAck bool       // a chunk was acknowledged since the last keepAlive
}

// newChunkReader returns a reader that ends with ctx.
func (c *client) newChunkReader(ctx context.Context) *chunkReader {
	r := &chunkReader{from: c, flow: fastFlow}
	if c.isSlow() {
		r.flow = slowFlow
	}
	r.flow.chunkBytes = min(r.flow.chunkBytes, c.chunkSize())
	const outsideWindow = 2 // the last chunk, and the status
	r.arrived = make(chan *nats.Msg, r.flow.windowBytes/r.flow.chunkBytes+r.flow.maxEarlyAcks+outsideWindow)
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	return r
}

// receive takes a message of the server.
func (r *chunkReader) receive(m *nats.Msg) {
	if len(m.Data) == 0 && m.Header.Get("Status") == "408" {
		r.cancel(r.givenUp(m.Header.Get("Description")))
		return
	}
	if m.Reply != "" {
		r.mu.Lock()
		r.replies = append(r.replies, m.Reply)
		r.mu.Unlock()
	}
	select {
	case r.arrived <- m:
	case <-r.ctx.Done():
	}
}

// givenUp returns the error for a snapshot that the server has ended with the status 408.
func (r *chunkReader) givenUp(description string) error {
	if description != "No Flow Response" { // the subscription had not arrived
		return fmt.Errorf("the server has given up: %s", description)
	}
	r.from.hasStalled.Store(true)
	return fmt.Errorf("the server has ended the snapshot after %v without an acknowledgement\n%s",
		stallTime, stallRemedy)
}

// acknowledge acknowledges the chunk that is read next, unless keepAlive has done so.
func (r *chunkReader) acknowledge() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.earlyAcks > 0 {
		r.earlyAcks--
		return nil
	}
	r.hasRecentAck = true
	return r.acknowledgeOldestLocked()
}

func (r *chunkReader) acknowledgeOldestLocked() error {
	reply := r.replies[0]
	r.replies = r.replies[1:]
	return r.from.conn.Publish(reply, nil)
}

// keepAlive acknowledges an unread chunk while the reader is busy with earlier ones.
func (r *chunkReader) keepAlive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasRecentAck || len(r.replies) == 0 || r.earlyAcks >= r.flow.maxEarlyAcks {
		r.hasRecentAck = false
		return
	}
	r.earlyAcks++
	r.hasRecentAck = true
	if err := r.acknowledgeOldestLocked(); err != nil {
		r.cancel(err)
	}
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		r.unread, r.err = r.next()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *chunkReader) next() ([]byte, error) {
	var m *nats.Msg
	select {
	case m = <-r.arrived:
	case <-r.ctx.Done():
		return nil, context.Cause(r.ctx)
	case <-time.After(bulkTimeout):
		return nil, errNoResponse
	}
	switch status := m.Header.Get("Status"); {
	case len(m.Data) > 0 && m.Reply != "":
		return m.Data, r.acknowledge()
	case len(m.Data) > 0:
		return m.Data, nil
	case status == "", status == "204":
		return nil, io.EOF
	}
	return nil, finalf("the server cannot read the stream: %s", m.Header.Get("Description"))
}

// checkMayPublish fails if the user may not publish on a subject that nothing listens on.
func (c *client) checkMayPublish(ctx context.Context, subject string) error {
	_, err := c.request(ctx, nats.NewMsg(subject), gatherTime)
	switch {
	case errors.Is(err, errDenied):
		pattern := strings.Join(strings.Split(subject, ".")[:3], ".") + ".>"
		return finalf("%s side: the user may not publish on %s: allow that", c.side, pattern)
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, errNoResponse):
		return nil
	}
	return err
}
