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

// writer takes the batches of one epoch to a store in a plugin. They wait in a queue while
// earlier ones are sent, and then go together.
type writer struct {
	stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame]
	epoch  uint64
	budget int
	// applied is called for each batch that is done, before anybody else hears of it.
	applied func(*storage.Batch)

	telling sync.Mutex // held while callbacks are called; taken before mu

	mu       sync.Mutex // guards all below
	changed  sync.Cond  // of what follows
	number   uint64     // of the last batch taken
	done     uint64     // of the last batch that is done
	bytes    int        // of all batches not done
	waiting  []flight   // taken, not yet sent
	flying   []flight   // sent, not done; before those that wait
	encoding bool       // batches that fly are being read
	stopped  error      // why nothing is taken
	paused   bool       // nothing is taken while the store is reopened
	untold   int        // flights whose callbacks are still to be called
}

// flight is a batch on its way.
type flight struct {
	batch *storage.Batch
	size  int
	done  func(error)
}

const (
	// batchOverhead is what a batch counts for besides its bytes.
	batchOverhead = 256
	// budget is how many bytes of batches may be on their way.
	budget = 64 << 20
	// together is how many bytes of batches are sent at a time, unless one has more.
	together = 1 << 20
)

// newWriter begins an epoch. stopped is why nothing can be written, nil if it can.
func newWriter(stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame], opening *storage.Opening, applied func(*storage.Batch)) *writer {
	w := &writer{stream: stream, epoch: opening.Epoch, budget: budget, applied: applied, stopped: stoppedBy(opening.Unwritable)}
	w.changed.L = &w.mu
	go w.listen()
	go w.send()
	return w
}

// stoppedBy is what is answered after a cause.
func stoppedBy(cause error) error {
	if cause == nil || errors.Is(cause, storage.ErrStopped) {
		return cause
	}
	return fmt.Errorf("%w: %w", storage.ErrStopped, cause)
}

// submit takes a batch.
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
	w.untold++
	w.waiting = append(w.waiting, flight{batch, size, done})
	w.changed.Broadcast()
	return nil
}

// send sends what waits until the writer stops.
func (w *writer) send() {
	var batches []storage.Batch
	var text []byte
	for {
		w.mu.Lock()
		for len(w.waiting) == 0 && w.stopped == nil {
			w.changed.Wait()
		}
		if w.stopped != nil {
			w.mu.Unlock()
			_ = w.stream.CloseSend() // nothing is lost by it
			return
		}
		batches = batches[:0]
		for size := 0; len(w.waiting) > 0 && (size == 0 || size+w.waiting[0].size <= together); {
			next := w.waiting[0]
			w.waiting = w.waiting[1:]
			w.flying = append(w.flying, next)
			batches = append(batches, *next.batch)
			size += next.size
		}
		w.encoding = true
		w.mu.Unlock()
		text = frame.AppendQuestion(text[:0], &frame.Question{Call: frame.Apply, Batches: batches})
		clear(batches)
		w.mu.Lock()
		w.encoding = false
		w.changed.Broadcast()
		w.mu.Unlock()
		_ = w.stream.Send(&pluginpb.Frame{Frame: text}) // if it fails, listen knows why
	}
}

// listen hears which batches are done, until one has failed or the plugin is gone.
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

// finish tells of all batches up to a number that they are done.
func (w *writer) finish(number uint64) {
	w.telling.Lock()
	defer w.telling.Unlock()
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
		w.applied(done[i].batch)
		done[i].done(nil)
	}
	w.told(n)
}

// fail ends the writer: the first batch that is not done has failed by err, and none after it
// takes effect.
func (w *writer) fail(err error) {
	w.telling.Lock()
	defer w.telling.Unlock()
	w.mu.Lock()
	if w.stopped == nil {
		w.stopped = stoppedBy(err)
	}
	for w.encoding {
		w.changed.Wait()
	}
	lost := append(w.flying, w.waiting...)
	w.flying, w.waiting, w.bytes = nil, nil, 0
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
	w.told(len(lost))
}

func (w *writer) told(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.untold -= n
	w.changed.Broadcast()
}

// settle waits until everything taken is done, or has failed.
func (w *writer) settle(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.changed.Broadcast()
	})()
	w.mu.Lock()
	defer w.mu.Unlock()
	for goal := w.number; w.number-uint64(w.untold) < goal && ctx.Err() == nil; {
		w.changed.Wait()
	}
	if ctx.Err() != nil {
		return fmt.Errorf("waiting for the store: %w", context.Cause(ctx))
	}
	return nil
}

// pause says whether nothing is taken for the moment.
func (w *writer) pause(paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = paused
}

// why returns why nothing is taken, nil when it is.
func (w *writer) why() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// retire ends a writer with which nothing is on its way any more.
func (w *writer) retire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped == nil {
		w.stopped = storage.ErrClosed
	}
	w.changed.Broadcast()
}
