package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

var errStoreHangs = fmt.Errorf("store has not answered for %v", stallTicks*tickInterval)

// writer passes all writes of a group to one session, so that they become durable in order. It never blocks the
// submitter. After its first failure it writes nothing more.
type writer struct {
	store      storage.Store
	storeEpoch uint64
	onFail     func()
	failed     chan struct{} // closed with the first failure

	mu        sync.Mutex
	queue     []*write // not reported yet, in order
	sent      int      // how many of the queue have been passed on
	number    uint64   // of the last batch that the store took
	sending   bool     // a goroutine is in send
	reporting bool     // a goroutine is in report
	busy      int      // how often in a row the store had no room
	waited    int      // ticks since the last progress
	err       error
	reported  error // the first error that was passed to a callback
}

// write is a batch and its callback. One without operations is a barrier: it is done when all earlier ones are.
type write struct {
	batch    storage.Batch
	done     func(error)
	finished bool
	err      error
}

func newWriter(store storage.Store, storeEpoch uint64, onFail func()) *writer {
	return &writer{store: store, storeEpoch: storeEpoch, onFail: onFail, failed: make(chan struct{})}
}

// enqueue fixes a write's place in the order. It runs no callback, so the caller may hold locks; it must call send
// after releasing them. done may be nil.
func (w *writer) enqueue(durability storage.Durability, ops []storage.Op, done func(error)) {
	x := &write{batch: storage.Batch{Epoch: w.storeEpoch, Durability: durability, Ops: ops}, done: done}
	w.mu.Lock()
	w.queue = append(w.queue, x)
	w.mu.Unlock()
}

// send passes the queued writes to the store, unless another goroutine does.
func (w *writer) send() {
	w.mu.Lock()
	if w.sending {
		w.mu.Unlock()
		return
	}
	w.sending = true
	w.sendAndUnlock()
}

func (w *writer) sendAndUnlock() {
	for w.sent < len(w.queue) {
		x := w.queue[w.sent]
		w.sent++
		if len(x.batch.Ops) == 0 {
			x.finished = true
			continue
		}
		if w.err != nil {
			x.finished = true
			x.err = w.err
			continue
		}
		x.batch.Number = w.number + 1
		w.mu.Unlock()
		err := w.store.Submit(&x.batch, func(err error) { w.finish(x, err) })
		if err != nil && !errors.Is(err, storage.ErrBusy) {
			w.finish(x, err)
		}
		w.mu.Lock()
		if errors.Is(err, storage.ErrBusy) {
			w.sent--
			pause := wait.Delay(time.Millisecond, 32*time.Millisecond, w.busy/4)
			w.busy++
			w.mu.Unlock()
			time.AfterFunc(pause, func() {
				w.mu.Lock()
				w.sendAndUnlock()
			})
			return
		}
		w.number++
		w.busy = 0
	}
	w.sending = false
	w.reportAndUnlock()
}

func (w *writer) finish(x *write, err error) {
	if err != nil {
		w.fail(err)
	}
	w.mu.Lock()
	x.finished = true
	x.err = err
	w.waited = 0
	w.reportAndUnlock()
}

// reportAndUnlock calls the callbacks of finished writes, in order.
func (w *writer) reportAndUnlock() {
	if !w.reporting {
		w.reporting = true
		for len(w.queue) > 0 && w.queue[0].finished {
			x := w.queue[0]
			w.queue[0] = nil
			w.queue = w.queue[1:]
			w.sent--
			if w.reported == nil {
				w.reported = x.err
			}
			if err := w.reported; x.done != nil {
				w.mu.Unlock()
				x.done(err)
				w.mu.Lock()
			}
		}
		w.reporting = false
	}
	w.mu.Unlock()
}

// fail stops the writer, and with it the replica.
func (w *writer) fail(err error) {
	w.mu.Lock()
	first := w.err == nil
	if first {
		w.err = err
		close(w.failed)
	}
	w.mu.Unlock()
	if first {
		w.onFail()
	}
}

// failure returns why the writer has stopped, or nil.
func (w *writer) failure() error {
	select {
	case <-w.failed:
		return w.err
	default:
		return nil
	}
}

func (w *writer) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue) == 0
}

// tick sends what is still queued, and detects a store that hangs. It counts ticks, so a pause of the whole process
// does not look like one.
func (w *writer) tick() {
	w.send()
	w.mu.Lock()
	w.waited++
	if len(w.queue) == 0 {
		w.waited = 0
	}
	hangs := w.waited > stallTicks
	w.mu.Unlock()
	if hangs {
		w.fail(errStoreHangs)
	}
}

// writeAndWait writes durably, and returns when that is done or the writer has failed. Without operations it waits for
// the earlier writes.
func (w *writer) writeAndWait(ops ...storage.Op) error {
	done := make(chan struct{})
	w.enqueue(storage.Durable, ops, func(error) { close(done) })
	w.send()
	select {
	case <-done:
	case <-w.failed:
	}
	return w.failure()
}

// drain waits until the store has answered every write, even after a failure.
func (w *writer) drain(ctx context.Context) error {
	done := make(chan struct{})
	w.enqueue(storage.Durable, nil, func(error) { close(done) })
	w.send()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func putDocument(key, value []byte) storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: key, Value: value, Revision: 1}}
}
