package crashtest

import (
	"fmt"
	"math"
	"sync"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// history is what was submitted to a store, what was acknowledged, and after how many operations of its disk.
type history struct {
	disk *faulty.Disk

	mu     sync.Mutex
	steps  []*step // in the order of effect
	seen   *step   // what readers see
	epochs []epoch
}

// step is a batch, and what the store holds after it.
type step struct {
	epoch, number uint64
	model         *storagetest.Model
	submitted     int // operations of the disk before it was
	acked         int // and before it was known to be durable; never if it was not
	void          int // and before it was known never to come; never if it was not
}

// epoch is one that a store has told.
type epoch struct {
	number uint64
	told   int
}

const never = math.MaxInt

// newHistory begins with the steps that the disk may hold, of which the first is durable.
func newHistory(d *faulty.Disk, possible []*step, last uint64) *history {
	h := &history{disk: d, epochs: []epoch{{number: last}}}
	for i, s := range possible {
		again := &step{epoch: s.epoch, number: s.number, model: s.model, acked: never, void: never}
		if i == 0 {
			again.acked = 0
		}
		h.steps = append(h.steps, again)
	}
	return h
}

// nothing is where a fresh disk begins.
func nothing() []*step { return []*step{{model: storagetest.NewModel()}} }

// add notes a batch that is about to be submitted.
func (h *history) add(b *storage.Batch, after *storagetest.Model) *step {
	s := &step{epoch: b.Epoch, number: b.Number, model: after, submitted: h.disk.Recorded(), acked: never, void: never}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = append(h.steps, s)
	return s
}

// drop takes the last step back: the store did not take it.
func (h *history) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = h.steps[:len(h.steps)-1]
}

// last is the step submitted last, of those that still can come.
func (h *history) last() *step {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := h.steps[0]
	for _, s := range h.steps {
		if s.void == never {
			last = s
		}
	}
	return last
}

// done notes that readers see a step.
func (h *history) done(s *step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen = s
}

// visible is what readers see.
func (h *history) visible() *storagetest.Model {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen.model
}

// ack notes that a step, and with it those before, is durable.
func (h *history) ack(s *step) {
	now := h.disk.Recorded()
	h.mu.Lock()
	defer h.mu.Unlock()
	s.acked = min(s.acked, now)
}

// opened takes what a store tells when it is opened: which step it has come to. What comes after that never will.
func (h *history) opened(o storage.Opening) (*step, error) {
	now := h.disk.Recorded()
	s, err := h.judge(o, now)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen = s
	s.acked = min(s.acked, now)
	for i := len(h.steps) - 1; h.steps[i] != s; i-- {
		h.steps[i].void = min(h.steps[i].void, now)
	}
	h.epochs = append(h.epochs, epoch{o.Epoch, now})
	return s, nil
}

// possible lists the steps that a store may have come to when the disk stops after so many operations. What the first
// one says is durable.
func (h *history) possible(at int) []*step {
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []*step
	for _, s := range h.steps {
		switch {
		case s.submitted > at || s.void <= at:
		case s.acked <= at:
			list = append(list[:0], s)
		default:
			list = append(list, s)
		}
	}
	return list
}

// epoch is the last one told by then.
func (h *history) epoch(at int) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := uint64(0)
	for _, e := range h.epochs {
		if e.told <= at {
			last = e.number
		}
	}
	return last
}

// judge compares what a store tells when it is opened, after so many operations, with the steps that are possible.
func (h *history) judge(o storage.Opening, at int) (*step, error) {
	if last := h.epoch(at); o.Epoch <= last {
		return nil, fmt.Errorf("epoch %d after %d", o.Epoch, last)
	}
	if o.Unwritable != nil || len(o.Damage) > 0 {
		return nil, fmt.Errorf("opened with damage %v, unwritable: %w", o.Damage, o.Unwritable)
	}
	possible := h.possible(at)
	for _, s := range possible {
		if o.Previous.Epoch != s.epoch || o.Previous.Number != s.number {
			continue
		}
		want := s.model.State()
		want.Epoch = s.epoch
		want.Number = s.number
		if o.Previous != want {
			return nil, fmt.Errorf("opened with %+v, want %+v", o.Previous, want)
		}
		return s, nil
	}
	first, last := possible[0], possible[len(possible)-1]
	return nil, fmt.Errorf("opened at batch %d of epoch %d, want one from %d of %d to %d of %d",
		o.Previous.Number, o.Previous.Epoch, first.number, first.epoch, last.number, last.epoch)
}
