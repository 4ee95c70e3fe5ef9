package crashtest

import (
	"fmt"
	"math"
	"sync"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// history records the batches submitted to a store, and after how many disk operations each was acknowledged.
type history struct {
	disk *faulty.Disk

	mu     sync.Mutex
	steps  []*step // in the order in which they take effect
	seen   *step   // the last step that readers see
	epochs []epoch
}

// step is a batch, and the content of the store after it.
type step struct {
	epoch, number uint64
	model         *storagetest.Model
	submitted     int // disk operations before it was submitted
	acked         int // disk operations before it was known to be durable, or never
	kept          int // disk operations before it was known to survive the end of the process, or never
	void          int // disk operations before it was known to be lost, or never
}

// epoch is an epoch that a store has reported, and after how many disk operations.
type epoch struct {
	number     uint64
	reportedAt int
}

const never = math.MaxInt

// newHistory begins with the steps that the disk may hold. The first of them is durable.
func newHistory(d *faulty.Disk, possible []*step, last uint64) *history {
	h := &history{disk: d, epochs: []epoch{{number: last}}}
	for i, s := range possible {
		again := &step{epoch: s.epoch, number: s.number, model: s.model, acked: never, kept: never, void: never}
		if i == 0 {
			again.acked = 0
		}
		h.steps = append(h.steps, again)
	}
	return h
}

// emptySteps returns the only step that an empty disk holds.
func emptySteps() []*step { return []*step{{model: storagetest.NewModel()}} }

// add records a batch that is about to be submitted.
func (h *history) add(b *storage.Batch, after *storagetest.Model) *step {
	s := &step{
		epoch: b.Epoch, number: b.Number, model: after, submitted: h.disk.Recorded(),
		acked: never, kept: never, void: never,
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = append(h.steps, s)
	return s
}

// drop removes the last step, which the store has refused.
func (h *history) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = h.steps[:len(h.steps)-1]
}

// last returns the latest step that is not known to be lost.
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

// done records that readers see a step.
func (h *history) done(s *step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen = s
}

// visible returns the content that readers see.
func (h *history) visible() *storagetest.Model {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen.model
}

// ack records that a step and all earlier ones are durable.
func (h *history) ack(s *step) {
	now := h.disk.Recorded()
	h.mu.Lock()
	defer h.mu.Unlock()
	s.acked = min(s.acked, now)
}

// keep records that a step and all earlier ones survive the end of the process.
func (h *history) keep(s *step) {
	now := h.disk.Recorded()
	h.mu.Lock()
	defer h.mu.Unlock()
	s.kept = min(s.kept, now)
}

// opened returns the step that a store reports when it is opened, and marks all later ones as lost.
func (h *history) opened(o storage.Opening) (*step, error) {
	now := h.disk.Recorded()
	s, err := h.verify(o, now)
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

// possible lists the steps at which a store may recover if the disk stops after the given number of operations. The
// first of them is durable.
func (h *history) possible(at int, powerLost bool) []*step {
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []*step
	for _, s := range h.steps {
		switch {
		case s.submitted > at || s.void <= at:
		case s.acked <= at || s.kept <= at && !powerLost:
			list = append(list[:0], s)
		default:
			list = append(list, s)
		}
	}
	return list
}

// epoch returns the last epoch that was reported within the given number of operations.
func (h *history) epoch(at int) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := uint64(0)
	for _, e := range h.epochs {
		if e.reportedAt <= at {
			last = e.number
		}
	}
	return last
}

// verify checks a store's opening, after the given number of operations, against the possible steps.
func (h *history) verify(o storage.Opening, at int) (*step, error) {
	if last := h.epoch(at); o.Epoch <= last {
		return nil, fmt.Errorf("epoch %d after %d", o.Epoch, last)
	}
	if o.Unwritable != nil || len(o.Damage) > 0 {
		return nil, fmt.Errorf("opened with damage %v, unwritable: %w", o.Damage, o.Unwritable)
	}
	possible := h.possible(at, false)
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
