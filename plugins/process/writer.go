package process

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"google.golang.org/grpc"
)

// writer sends the batches of one epoch to a store in a plugin. Batches queue while earlier ones are sent, and are then
// sent together.
type writer struct {
	stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame]
	epoch  uint64
	budget int
	limit  func() int64 // see storage.Space
	// applied is called for each completed batch, before its callback.
	applied func()

	notifying sync.Mutex // held while callbacks are called; taken before mu

	mu         sync.Mutex // guards all below
	changed    sync.Cond  // signals changes of the fields below
	number     uint64     // of the last batch accepted
	done       uint64     // of the last batch that is done
	bytes      int        // of all batches not done
	waiting    []flight   // accepted, not yet sent
	flying     []flight   // sent, not done; these precede the waiting ones
	encoding   bool       // the batches in flight are being encoded
	keepalive  bool       // a frame is due even without batches
	stopped    error      // why no batch is accepted
	paused     bool       // no batch is accepted while the store is reopened
	unnotified int        // batches whose callbacks have not returned
}

// flight is an accepted batch that is not done.
type flight struct {
	batch *storage.Batch
	size  int
	done  func(error)
}

const (
	// batchOverhead is the size of a batch besides its data.
	batchOverhead = 256
	// budget limits the batches in flight, in bytes.
	budget = 64 << 20
	// maxSendBytes limits the batches that are sent together. A larger batch is sent alone.
	maxSendBytes = 1 << 20
)

// newWriter starts the writer of an epoch. stopped, if not nil, is why it cannot write.
func newWriter(
	stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame], opening *storage.Opening,
	limit func() int64, applied func(),
) *writer {
	w := &writer{
		stream: stream, epoch: opening.Epoch, budget: budget, applied: applied, stopped: stoppedBy(opening.Unwritable),
		limit: limit,
	}
	w.changed.L = &w.mu
	go w.listen()
	go w.send()
	return w
}

// stoppedBy wraps a cause in storage.ErrStopped.
func stoppedBy(cause error) error {
	if cause == nil || errors.Is(cause, storage.ErrStopped) {
		return cause
	}
	return fmt.Errorf("%w: %w", storage.ErrStopped, cause)
}

// submit queues a batch.
func (w *writer) submit(batch *storage.Batch, done func(error)) error {
	size := batch.Size() + batchOverhead
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.stopped != nil:
		return w.stopped
	case w.paused:
		return fmt.Errorf("%w: it is being reopened", storage.ErrStopped)
	case batch.Epoch != w.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the store is at %d", storage.ErrFenced, batch.Epoch, w.epoch)
	case batch.Number != w.number+1:
		return fmt.Errorf("%w: number %d after %d", storage.ErrMalformed, batch.Number, w.number)
	case w.bytes > 0 && w.bytes+size > w.budget:
		return storage.ErrBusy
	}
	w.number++
	w.bytes += size
	w.unnotified++
	w.waiting = append(w.waiting, flight{batch, size, done})
	w.changed.Broadcast()
	return nil
}

// send sends queued batches until the writer stops.
func (w *writer) send() {
	var batches []storage.Batch
	var text []byte
	for {
		w.mu.Lock()
		for len(w.waiting) == 0 && !w.keepalive && w.stopped == nil {
			w.changed.Wait()
		}
		if w.stopped != nil {
			w.mu.Unlock()
			_ = w.stream.CloseSend() // an error loses nothing
			return
		}
		w.keepalive = false
		batches = batches[:0]
		for size := 0; len(w.waiting) > 0 && (size == 0 || size+w.waiting[0].size <= maxSendBytes); {
			next := w.waiting[0]
			w.waiting = w.waiting[1:]
			w.flying = append(w.flying, next)
			batches = append(batches, *next.batch)
			size += next.size
		}
		w.encoding = true
		w.mu.Unlock()
		text = frame.AppendQuestion(text[:0], &frame.Question{
			Call: frame.Apply, Batches: batches, Context: frame.StoreContext{Limit: w.limit()},
		})
		clear(batches)
		w.mu.Lock()
		w.encoding = false
		w.changed.Broadcast()
		w.mu.Unlock()
		_ = w.stream.Send(&pluginpb.Frame{Frame: text}) // listen reports a failure
	}
}

// isWaiting implements streamUser.
func (w *writer) isWaiting() bool { return w.pending() > 0 }

// idle implements streamUser. It sends a frame without batches, because the stream must last as long as the epoch.
func (w *writer) idle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.keepalive = true
	w.changed.Broadcast()
}

// listen receives completions until a batch fails or the plugin is gone.
func (w *writer) listen() {
	for {
		var reply frame.Reply
		m, err := w.stream.Recv()
		if err == nil {
			err = frame.ReadReply(m.GetFrame(), frame.Apply, &reply)
		}
		if err != nil {
			w.fail(fmt.Errorf("the plugin is down and the outcome of pending batches is unknown: %w", err))
			return
		}
		w.finish(uint64(max(reply.Applied, 0)))
		if reply.Failure != nil {
			w.fail(reply.Failure)
			return
		}
	}
}

// finish calls the callbacks of all batches up to a number.
func (w *writer) finish(number uint64) {
	w.notifying.Lock()
	defer w.notifying.Unlock()
	w.mu.Lock()
	n := int(min(max(number, w.done)-w.done, uint64(len(w.flying))))
	done := w.flying[:n:n]
	w.flying = w.flying[n:]
	w.done += uint64(n)
	for i := range done {
		w.bytes -= done[i].size
	}
	w.mu.Unlock()
	for i := range done {
		w.applied()
		done[i].done(nil)
	}
	w.markNotified(n)
}

// fail stops the writer. The first pending batch fails with err, and no later one takes effect.
func (w *writer) fail(err error) {
	w.notifying.Lock()
	defer w.notifying.Unlock()
	w.mu.Lock()
	if w.stopped == nil {
		w.stopped = stoppedBy(err)
	}
	for w.encoding {
		w.changed.Wait()
	}
	lost := append(w.flying, w.waiting...)
	w.flying = nil
	w.waiting = nil
	w.bytes = 0
	stopped := w.stopped
	w.changed.Broadcast()
	w.mu.Unlock()
	for i := range lost {
		if i == 0 {
			lost[i].done(err)
		} else {
			lost[i].done(stopped)
		}
	}
	w.markNotified(len(lost))
}

func (w *writer) markNotified(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unnotified -= n
	w.changed.Broadcast()
}

// settle waits until every accepted batch is done or has failed.
func (w *writer) settle(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.changed.Broadcast()
	})()
	w.mu.Lock()
	defer w.mu.Unlock()
	for goal := w.number; w.number-uint64(w.unnotified) < goal && ctx.Err() == nil; {
		w.changed.Wait()
	}
	if ctx.Err() != nil {
		return fmt.Errorf("waiting for the store: %w", context.Cause(ctx))
	}
	return nil
}

// pause sets whether new batches are refused.
func (w *writer) pause(paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = paused
}

// pending returns the bytes of the batches that are not done.
func (w *writer) pending() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return int64(w.bytes)
}

// why returns why the writer has stopped, or nil.
func (w *writer) why() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// retire stops a writer, and calls no callback.
func (w *writer) retire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped == nil {
		w.stopped = storage.ErrClosed
	}
	w.changed.Broadcast()
}
