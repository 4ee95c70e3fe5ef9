package tiered

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// writer is the state of the batches that were submitted to the local store, whether they are done or not.
type writer struct {
	stopped error // why the last Reopen failed
	epoch   uint64
	number  uint64          // of the local store's last batch
	own     uint64          // how many batches of this epoch were the driver's own
	ownDone chan struct{}   // closed when the last of those is done; nil once that was seen
	host    format.Position // the host's last batch
	seq     uint64          // the manifest's last sequence

	// reach is, by log, the highest sequence that is or may soon be in an object. Removals up to it enter the manifest.
	reach map[storage.LogID]uint64
	// rewound lists the logs in reach whose sequences may have been reused since the worker began to copy.
	rewound map[storage.LogID]bool
}

// hostPosition returns the host's last batch, given the local store's. The driver's own batches take numbers of the
// local store too, and the latest of them has recorded both positions.
func hostPosition(head *format.Head, local format.Position) format.Position {
	if local.Epoch != head.Local.Epoch {
		return local
	}
	since := local.Number - head.Local.Number
	switch {
	case since == 0:
		return head.Host
	case head.Host.Epoch == local.Epoch:
		return format.Position{Epoch: local.Epoch, Number: head.Host.Number + since}
	default:
		return format.Position{Epoch: local.Epoch, Number: since}
	}
}

// submission is a batch of the host on its way through the local store.
type submission struct {
	store   *store
	batch   storage.Batch // as the local store gets it
	number  uint64        // the host's
	ops     int           // how many of the operations are the host's
	seq     uint64        // the last sequence that it adds to the manifest, or 0
	written int64         // its footprint
	refusal error         // the driver's own
	done    func(error)
}

func (sub *submission) finish(err error) {
	s := sub.store
	if err == nil && sub.seq != 0 {
		s.applyThrough(sub.seq)
	}
	left := s.allowance.Add(-sub.written)
	if left <= -s.wakeBytes {
		s.wakeWorker()
	}
	sub.done(sub.hostError(err))
}

// hostError returns the local store's error in terms of the host's batch.
func (sub *submission) hostError(err error) error {
	refused, ok := errors.AsType[*storage.RefusedError](err)
	switch {
	case !ok || errors.Is(err, storage.ErrStopped):
		return err
	case sub.refusal != nil:
		return sub.refusal
	case refused.Op >= sub.ops:
		return &storage.RefusedError{Number: sub.number, Op: -1, Err: refused.Err}
	}
	renumbered := *refused
	renumbered.Number = sub.number
	return &renumbered
}

// Submit implements [storage.Store].
func (s *store) Submit(batch *storage.Batch, done func(error)) error {
	sub := &submission{store: s, batch: *batch, number: batch.Number, ops: len(batch.Ops), done: done}
	sub.refusal = s.refusal(batch)
	sub.written = footprintOf(batch)
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	w := &s.writer
	if w.stopped != nil {
		return w.stopped
	}
	u := update{seq: w.seq}
	if sub.refusal != nil {
		sub.batch.Ops = nil // the local store refuses that, and so stops at the right place
	} else if len(w.reach) > 0 {
		s.mirror(batch.Ops, &u)
	}
	if u.seq != w.seq {
		sub.seq = u.seq
		sub.batch.Ops = u.appendOps(slices.Clip(batch.Ops))
	}
	sub.batch.Number += w.own
	position := format.Position{Epoch: batch.Epoch, Number: batch.Number}
	err := s.enqueue(&sub.batch, &u, sub.finish)
	if errors.Is(err, storage.ErrBusy) && w.ownDone != nil {
		// The host retries when a batch of its own is done, and may have none in flight.
		<-w.ownDone
		w.ownDone = nil
		err = s.enqueue(&sub.batch, &u, sub.finish)
	}
	if err != nil {
		return err
	}
	w.host = position
	return nil
}

// recordOverhead estimates what a local store needs for a record beyond its size, in bytes.
const recordOverhead = 26

// footprint estimates the local space of records.
func footprint(t format.Totals) int64 { return int64(t.Bytes + t.Count*recordOverhead) }

func footprintOf(batch *storage.Batch) int64 {
	totals := format.Totals{Bytes: uint64(batch.Size())}
	for i := range batch.Ops {
		totals.Count += uint64(len(batch.Ops[i].Records))
	}
	return footprint(totals)
}

// refusal returns an error for a batch that is malformed, too large, or names one of the driver's own logs.
func (s *store) refusal(batch *storage.Batch) error {
	if err := batch.Refusal(s.limits); err != nil {
		return err
	}
	for i := range batch.Ops {
		if isHidden(batch.Ops[i].Log) {
			return batch.Refuse(i, fmt.Errorf("%w: the tiered driver reserves this log", storage.ErrMalformed))
		}
	}
	return nil
}

// mirror adds to u what the operations do to records in objects. The caller holds submitMu.
func (s *store) mirror(ops []storage.Op, u *update) {
	for i := range ops {
		op := &ops[i]
		reach, ok := s.writer.reach[op.Log]
		if !ok {
			continue
		}
		var removed []storage.Range
		switch op.Kind {
		case storage.Remove:
			removed = op.Ranges
		case storage.TruncateBefore:
			removed = []storage.Range{{First: 1, Last: max(op.Seq, 1) - 1}}
		case storage.TruncateAfter:
			removed = []storage.Range{{First: min(op.Seq, reach) + 1, Last: reach}}
		case storage.Drop:
			removed = []storage.Range{{First: 1, Last: reach}}
		case storage.Repair:
			s.addPatches(op, reach, u)
		}
		var ranges format.Ranges
		for _, r := range removed {
			r.Last = min(r.Last, reach)
			if !format.Empty(r) {
				ranges.Add(r)
			}
		}
		if len(ranges) == 0 {
			continue
		}
		u.addEntry(&format.Removal{Log: op.Log, Ranges: ranges, Erase: op.Kind == storage.Remove && op.Erase})
		if op.Kind == storage.TruncateAfter || op.Kind == storage.Drop {
			s.writer.rewound[op.Log] = true
			u.relocates = true
		}
	}
}

// addPatches keeps the repaired records up to reach in the local store, until their objects are rewritten.
func (s *store) addPatches(op *storage.Op, reach uint64, u *update) {
	for rest := op.Records; len(rest) > 0 && rest[0].Seq <= reach; {
		n, size := 1, rest[0].Size()
		for ; n < len(rest) && rest[n].Seq <= reach && size+rest[n].Size() <= s.blockSize; n++ {
			size += rest[n].Size() + recordOverhead
		}
		seq := u.addEntry(&format.Patch{Log: op.Log, Range: storage.Range{First: rest[0].Seq, Last: rest[n-1].Seq}})
		u.attach(seq, format.EncodeBlock(rest[:n]))
		rest = rest[n:]
	}
}

// enqueue submits a batch that holds the operations of u. The caller holds submitMu.
func (s *store) enqueue(batch *storage.Batch, u *update, done func(error)) error {
	changes := u.seq != s.writer.seq
	if changes {
		s.mu.Lock()
		s.pending = append(s.pending, change{seq: u.seq, relocates: u.relocates, steps: u.steps})
		s.mu.Unlock()
	}
	err := s.local.Submit(batch, done)
	switch {
	case err == nil:
		s.writer.number++
		s.writer.seq = u.seq
	case changes:
		s.mu.Lock()
		s.pending = s.pending[:len(s.pending)-1]
		s.mu.Unlock()
	}
	return err
}

// busyDelay is the time between two attempts to submit a batch of the driver's own.
const busyDelay = 200 * time.Microsecond

// commit writes a batch of the driver's own, and returns when it is durable and applied to the inventory. build runs
// with both locks held, so no batch of the host comes between it and the commit.
func (s *store) commit(ctx context.Context, build func(*update)) error {
	result := make(chan error, 1)
	if err := s.submitOwn(ctx, build, result); err != nil {
		return fmt.Errorf("writing the manifest: %w", err)
	}
	if err := <-result; err != nil {
		return fmt.Errorf("writing the manifest: %w", err)
	}
	return nil
}

func (s *store) submitOwn(ctx context.Context, build func(*update), result chan<- error) error {
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	w := &s.writer
	position := format.Position{Epoch: w.epoch, Number: w.number + 1}
	s.mu.Lock()
	u := update{seq: w.seq, relocates: true, owner: s.inventory.head.Owner}
	if w.seq == 0 {
		u.createLogs()
	}
	build(&u)
	u.dropEntry(s.inventory.headSeq)
	s.mu.Unlock()
	seq := u.addEntry(&format.Head{Local: position, Host: w.host, Owner: u.owner})
	batch := &storage.Batch{Epoch: position.Epoch, Number: position.Number, Ops: u.appendOps(nil)}
	ended := make(chan struct{})
	done := func(err error) {
		if err == nil {
			s.applyThrough(seq)
		}
		close(ended)
		result <- err
	}
	// The lock stays held while the local store is busy, or a stream of other batches could starve this one.
	err := s.enqueue(batch, &u, done)
	for errors.Is(err, storage.ErrBusy) && wait.Sleep(ctx, busyDelay) {
		err = s.enqueue(batch, &u, done)
	}
	if err == nil {
		w.own++
		w.ownDone = ended
	}
	return err
}
