package online

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file is the client of STREAM.RESTORE.
//
// nats-server ends a restore if it has not finished a chunk for stallTime. It decodes a whole frame of the archive, and
// stores all its messages before it reads on. So the time for a chunk depends on the size of the previous frame, on the
// server's disk, and on the other restores of the connection. A restore therefore sends one frame for each batch of
// items, and adapts the size of the batches to the time that they take.

// stallRemedy follows the error of a snapshot or restore that was too slow.
const stallRemedy = "The disk of nats-server or the network is too slow. Remove sync_interval: always from " +
	"nats-server until the copy is done, and run the command on a machine near the servers"

// emptyFrame is the stream identifier of S2. It may stand before or between any frames, and a reader skips it.
const emptyFrame = "\xff\x06\x00\x00S2sTwO"

// batchSize is an amount of items, and their bytes before compression.
type batchSize struct{ items, bytes int }

var (
	smallestBatch = batchSize{items: 1, bytes: 1 << 10}
	firstBatch    = batchSize{items: 8, bytes: 32 << 10}
	// largestBatch fits into one frame. A second, short frame would make its chunk wait until the first is stored.
	largestBatch = batchSize{items: 16 << 10, bytes: 1 << 20}
)

const (
	// itemOverhead exceeds what an archive needs for an item besides its name, header and payload.
	itemOverhead = 64
	// Batches grow while they take less than quickBatch, and shrink when they take more than slowBatch. The time of a
	// batch shows the work for the previous one, so growth can overshoot quickBatch by a factor of four.
	quickBatch, slowBatch = 300 * time.Millisecond, time.Second
)

// adapted returns the limit for the next batch, after one that has reached this limit and has taken some time. Only
// the dimension that was used grows, because quick large messages prove nothing about many small ones.
func (limit batchSize) adapted(sent batchSize, took time.Duration) batchSize {
	next := limit
	switch {
	case took > slowBatch:
		next.items = int(int64(min(sent.items, limit.items)) * int64(slowBatch/2) / int64(took))
		next.bytes = int(int64(limit.bytes) * int64(slowBatch/2) / int64(took))
	case took > quickBatch:
	case sent.items >= limit.items:
		next.items *= 2
	default:
		next.bytes *= 2
	}
	next.items = min(max(next.items, smallestBatch.items), largestBatch.items)
	next.bytes = min(max(next.bytes, smallestBatch.bytes), largestBatch.bytes)
	return next
}

// restore creates a stream from the archive that write produces. After a failure, a part of the stream may remain.
func (c *client) restore(ctx context.Context, request *api.RestoreRequest, write func(*restoreWriter) error) error {
	endpoint := "STREAM.RESTORE." + request.Config.Name
	began := time.Now()
	var response api.RestoreResponse
	if err := c.callWithin(ctx, 3*requestTimeout, endpoint, request, &response); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	chunks := &chunkSender{to: c, endpoint: endpoint, subject: response.DeliverSubject, lastSent: began}
	go repeat(ctx, keepAliveTime, func() { chunks.keepAlive(ctx) })
	w := &restoreWriter{ctx: ctx, chunks: chunks, limit: firstBatch}
	if c.isSlow() {
		w.limit = smallestBatch
	}
	err := write(w)
	if err == nil {
		return chunks.end(ctx)
	}
	stop()
	ended, stopEnding := context.WithTimeout(context.WithoutCancel(ctx), gatherTime)
	defer stopEnding()
	chunks.abort(ended)
	return err
}

// restoreWriter writes an archive, and sends it in batches. Call begin first, and close last.
type restoreWriter struct {
	ctx          context.Context
	chunks       *chunkSender
	archive      *archive.Writer
	frames       bytes.Buffer // of the current batch
	batch, limit batchSize
}

func (w *restoreWriter) begin(state []byte) (err error) {
	w.batch = batchSize{items: 1, bytes: len(state) + itemOverhead}
	w.archive, err = archive.NewWriter(&w.frames, state)
	return err
}

func (w *restoreWriter) addConsumer(name string, document []byte) error {
	if err := w.makeRoom(len(name) + len(document)); err != nil {
		return err
	}
	return w.archive.Consumer(name, document)
}

func (w *restoreWriter) addMessage(m *archive.Item) error {
	if err := w.makeRoom(len(m.Name) + len(m.Header) + len(m.Payload)); err != nil {
		return err
	}
	return w.archive.Message(m)
}

// makeRoom counts an item of some size. It first sends the current batch if the item does not fit into that.
func (w *restoreWriter) makeRoom(size int) error {
	size += itemOverhead
	if w.batch.items >= w.limit.items || w.batch.bytes+size > w.limit.bytes {
		if err := w.archive.Flush(); err != nil {
			return err
		}
		if err := w.sendBatch(); err != nil {
			return err
		}
	}
	w.batch.items++
	w.batch.bytes += size
	return nil
}

func (w *restoreWriter) close() error {
	if err := w.archive.Close(); err != nil {
		return err
	}
	return w.sendBatch()
}

func (w *restoreWriter) sendBatch() error {
	to := w.chunks.to
	chunkSize := min(to.chunkSize(), w.limit.bytes) // a single message may exceed the limit
	slowest, err := w.chunks.sendFrames(w.ctx, w.frames.Bytes(), chunkSize)
	w.limit = w.limit.adapted(w.batch, slowest-to.roundTrip) // a smaller batch would not shorten the round trip
	w.batch = batchSize{}
	w.frames.Reset()
	return err
}

// chunkSender sends chunks to the subject of a restore. It is safe for concurrent use.
type chunkSender struct {
	to                *client
	endpoint, subject string

	mu       sync.Mutex // is held while chunks are under way, so that none comes between those of a frame
	lastSent time.Time
	err      error // why no further chunk is sent
}

var errRestoreEnded = errors.New("the restore has ended")

// sendFrames sends whole frames, and returns the longest time that a chunk has taken.
func (s *chunkSender) sendFrames(ctx context.Context, frames []byte, chunkSize int) (slowest time.Duration, _ error) {
	began := time.Now() // keepAlive may be waiting for the previous frame to be stored
	s.mu.Lock()
	defer s.mu.Unlock()
	for chunk := range slices.Chunk(frames, chunkSize) {
		s.sendLocked(ctx, chunk)
		slowest = max(slowest, time.Since(began))
		began = time.Now()
	}
	return slowest, s.err
}

// keepAlive keeps the server waiting while the next batch is still on its way from the other side.
func (s *chunkSender) keepAlive(ctx context.Context) {
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	if time.Since(s.lastSent) >= keepAliveTime {
		s.sendLocked(ctx, []byte(emptyFrame))
	}
}

// end sends the empty chunk that ends the archive, and returns the result of the restore.
func (s *chunkSender) end(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendLocked(ctx, nil)
	result := s.err
	s.err = errRestoreEnded
	return result
}

// abort ends a restore that has failed. That only spares the server its wait for the next chunk.
func (s *chunkSender) abort(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.request(ctx, nil)
	s.err = errRestoreEnded
}

// sendLocked sends a chunk unless an earlier one has failed, and keeps the failure in s.err.
func (s *chunkSender) sendLocked(ctx context.Context, chunk []byte) {
	if s.err != nil {
		return
	}
	previous := s.lastSent
	s.lastSent = time.Now()
	err := s.request(ctx, chunk)
	switch {
	case err == nil:
	case time.Since(previous) >= stallTime && mayShowStall(err):
		s.to.hasStalled.Store(true)
		stall := fmt.Errorf("the server has ended the restore after %v without progress\n%s", stallTime, stallRemedy)
		s.err = &requestError{s.to.side, s.endpoint, stall}
	case errors.As(err, new(*api.Error)):
		s.err = finalError{&requestError{s.to.side, s.endpoint, err}}
	default:
		s.err = &requestError{s.to.side, s.endpoint, err}
	}
}

// mayShowStall reports whether an error is one of those that a chunk gets during or after the server's timeout. All
// failed restores have one code.
func mayShowStall(err error) bool {
	text := err.Error()
	return errors.Is(err, nats.ErrNoResponders) || strings.Contains(text, "is stalled") ||
		strings.Contains(text, "closed pipe")
}

func (s *chunkSender) request(ctx context.Context, chunk []byte) error {
	text, err := s.to.request(ctx, &nats.Msg{Subject: s.subject, Data: chunk}, bulkTimeout)
	if err != nil || len(text) == 0 && len(chunk) > 0 {
		return err
	}
	var response api.Response
	if err := json.Unmarshal(text, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return response.Error
	}
	return nil
}
