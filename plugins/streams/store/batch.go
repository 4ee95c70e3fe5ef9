package store

import (
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// pendingBatch is a batch that a session has submitted and that has not completed. It is recycled after its done
// callback returns.
type pendingBatch struct {
	session     *Session
	number      uint64 // the batch's number in its session
	size        int    // bytes charged to the budget
	records     int
	changesLogs bool // it creates or drops logs, and the store has a catalogue
	done        func(error)
	batch       storage.Batch // the copy that the driver gets
	pos         position      // zero until the batch is submitted to the driver
	err         error         // the driver's error, or why the batch was refused before it reached the driver
	queuedAt    time.Time     // zero unless its time in the queue is measured
	submittedAt time.Time     // zero unless its time in the driver is measured
	driverDone  func(error)   // the callback passed to the driver
}

var batchPool sync.Pool // holds *pendingBatch

// newPendingBatch wraps a batch in a pooled pendingBatch.
func (sess *Session) newPendingBatch(batch *storage.Batch, done func(error)) *pendingBatch {
	pb, ok := batchPool.Get().(*pendingBatch)
	if !ok {
		pb = new(pendingBatch)
		pb.driverDone = func(err error) { pb.session.store.onDriverDone(pb, err) }
	}
	pb.session = sess
	pb.number = batch.Number
	pb.done = done
	pb.batch = *batch
	pb.size = batch.Size() + batchOverhead
	pb.records = 0
	return pb
}

// recycle returns the batch to the pool.
func (pb *pendingBatch) recycle() {
	*pb = pendingBatch{driverDone: pb.driverDone}
	batchPool.Put(pb)
}

// ref returns the batch's session number and driver position.
func (pb *pendingBatch) ref() batchRef { return batchRef{number: pb.number, pos: pb.pos} }

// batchQueue holds pending batches in order: first those submitted to the driver, then those still waiting.
type batchQueue struct {
	list []*pendingBatch
	head int
}

func (q *batchQueue) len() int { return len(q.list) - q.head }

func (q *batchQueue) push(pb *pendingBatch) {
	if q.head > len(q.list)/2 && q.head > 64 {
		n := copy(q.list, q.list[q.head:])
		clear(q.list[n:])
		q.list = q.list[:n]
		q.head = 0
	}
	q.list = append(q.list, pb)
}

// popFront removes the oldest batch.
func (q *batchQueue) popFront() {
	q.list[q.head] = nil
	q.head++
	if q.head == len(q.list) {
		q.list = q.list[:0]
		q.head = 0
	}
}

// remove removes a batch that is near the end.
func (q *batchQueue) remove(pb *pendingBatch) {
	i := len(q.list) - 1
	for q.list[i] != pb {
		i--
	}
	q.list = slices.Delete(q.list, i, i+1)
}

// all returns the batches, oldest first.
func (q *batchQueue) all() []*pendingBatch { return q.list[q.head:] }

// next returns the oldest batch that has not been submitted to the driver, or nil.
func (q *batchQueue) next() *pendingBatch {
	all := q.all()
	i := sort.Search(len(all), func(i int) bool { return all[i].pos == position{} })
	if i == len(all) {
		return nil
	}
	return all[i]
}

// replace replaces the contents of the queue.
func (q *batchQueue) replace(batches []*pendingBatch) {
	q.list = batches
	q.head = 0
}

// submit implements Session.Submit. It queues the batch and, if possible, submits it to the driver at once.
func (s *Store) submit(sess *Session, batch *storage.Batch, done func(error)) error {
	pb := sess.newPendingBatch(batch, done)
	pb.err = batch.Refusal(s.description.Limits)
	if pb.err == nil {
		if err := s.prepareBatch(pb); err != nil {
			pb.recycle()
			return err
		}
	}
	if pb.changesLogs {
		s.beforeLogChanges(pb.batch.Ops)
	}
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	s.mu.Lock()
	if err := s.admitLocked(pb); err != nil {
		s.mu.Unlock()
		pb.recycle()
		return err
	}
	sess.number++
	sess.pending++
	if pb.err != nil {
		sess.refused = pb
		failures := sess.takeRefusalLocked()
		s.mu.Unlock()
		s.reportFailures(failures)
		return nil
	}
	s.pendingBytes += pb.size
	s.watchLocked()
	queued := s.offerLocked(pb)
	if !queued || s.phase == recovering || s.queue.next() != pb || s.blockedLocked(pb) {
		pb.batch.Lend = nil // another goroutine will submit it
		sess.delayed = pb.number
		s.startDrainLocked()
		s.mu.Unlock()
		return nil // it is submitted in its turn, after recovery, or once snapshots have spilled what it removes
	}
	s.assignPositionLocked(pb)
	s.mu.Unlock()
	if s.submitToDriver(pb) == storage.ErrBusy {
		s.mu.Lock()
		s.queue.remove(pb)
		s.releaseLocked(pb)
		s.passTurnsLocked()
		sess.number--
		sess.pending--
		s.changed.Broadcast()
		s.mu.Unlock()
		pb.recycle()
		return storage.ErrBusy
	}
	return nil // if the driver has stopped, the batch stays queued for recovery
}

// admitLocked returns an error if the store or the session cannot accept the batch. An outage stops the session.
func (s *Store) admitLocked(pb *pendingBatch) error {
	err := pb.session.admitLocked(&pb.batch)
	switch {
	case err != nil:
		return err
	case s.phase == closed:
		return storage.ErrClosed
	case s.phase == offline:
		pb.session.stopped = stoppedBy(s.cause)
		return pb.session.stopped
	case s.pendingBytes > 0 && s.pendingBytes+pb.size > s.budgetForLocked(pb):
		return storage.ErrBusy
	}
	return nil
}

// prepareBatch counts the batch's records, seals it if the store is sealed, and computes its checksums.
func (s *Store) prepareBatch(pb *pendingBatch) error {
	for i := range pb.batch.Ops {
		op := &pb.batch.Ops[i]
		pb.records += len(op.Records)
		if op.Kind == storage.Create || op.Kind == storage.Drop {
			pb.changesLogs = s.catalogue != nil
		}
	}
	if s.sealer != nil {
		ops, err := s.sealer.Ops(pb.batch.Ops)
		pb.batch.Ops = ops
		return err
	}
	for i := range pb.batch.Ops {
		op := &pb.batch.Ops[i]
		for k := range op.Records {
			op.Records[k].Sum = storage.RecordSum(&op.Records[k])
		}
		if op.Kind == storage.Put {
			op.Document.Sum = storage.DocumentSum(&op.Document)
		}
	}
	return nil
}

// assignPositionLocked gives a batch the driver's next epoch and number. The caller holds submitMu, and must call
// submitToDriver before releasing it.
func (s *Store) assignPositionLocked(pb *pendingBatch) {
	pb.pos = position{s.epoch, s.number + 1}
	pb.batch.Epoch = pb.pos.epoch
	pb.batch.Number = pb.pos.number
	s.inFlight++
	if pb.pos.number%timedEvery == 1 {
		pb.submittedAt = time.Now()
	}
}

// submitToDriver submits a batch that has its position. It returns ErrBusy if a retry may succeed, and another error if
// the driver has stopped; in both cases the batch is waiting in the queue again. After a nil result the batch may
// already have been recycled. The caller holds submitMu.
func (s *Store) submitToDriver(pb *pendingBatch) error {
	err := s.inner.Submit(&pb.batch, pb.driverDone)
	if err == nil {
		s.number++
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	pb.pos = position{}
	pb.batch.Lend = nil
	s.inFlight--
	if errors.Is(err, storage.ErrBusy) {
		return storage.ErrBusy
	}
	s.stopLocked(err)
	return err
}

// awaitSubmission waits for a submission to the driver that is in progress.
func (s *Store) awaitSubmission() {
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
}

// onDriverDone is the driver's completion callback for a batch.
func (s *Store) onDriverDone(pb *pendingBatch, err error) {
	s.ahead.exclude(pb.batch.Ops) // even a batch that has failed may be applied
	s.mu.Lock()
	s.inFlight--
	s.stall.answered = true
	if err != nil {
		pb.err = err
		s.stopLocked(err)
		s.changed.Broadcast() // reopen waits until no batch is in flight
		s.mu.Unlock()
		return
	}
	s.queue.popFront()
	s.recordAppliedLocked(pb)
	s.passTurnsLocked()
	confirms := pb.changesLogs && pb.batch.Durability == storage.Durable && s.opening.Class == storage.SurvivesPower
	s.mu.Unlock()
	if confirms {
		s.afterLogChanges(pb.batch.Ops)
	}
	pb.done(nil)
	s.finishBatch(pb)
}

// recordAppliedLocked updates the session and the counters for an applied batch.
func (s *Store) recordAppliedLocked(pb *pendingBatch) {
	pb.session.appliedLocked(pb.ref())
	if pb.batch.Durability == storage.Durable {
		s.durable = pb.pos
	}
	s.noProgress = false
	s.releaseLocked(pb)
	s.counts.Batches++
	s.counts.Records += uint64(pb.records)
	s.counts.Bytes += uint64(pb.size - batchOverhead)
	if !pb.submittedAt.IsZero() {
		s.recordBatchTimeLocked(time.Since(pb.submittedAt))
	}
}

const (
	// timedEvery is the number of batches per timed one. Reading the clock is expensive beside a write to memory.
	timedEvery = 8
	// batchTimeWeight is the number of timed batches that the moving average mostly covers.
	batchTimeWeight = 8
)

// BatchTime returns the driver's time for the quicker of the last two timed batches, or 0 before the first. A single
// slow one says little: its thread may have lost the processor.
func (s *Store) BatchTime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.lastBatchTimes[0], s.lastBatchTimes[1])
}

func (s *Store) recordBatchTimeLocked(took time.Duration) {
	if s.batchTime == 0 {
		s.batchTime = took
		s.lastBatchTimes = [2]time.Duration{took, took}
		return
	}
	s.lastBatchTimes = [2]time.Duration{s.lastBatchTimes[1], took}
	s.batchTime += (took - s.batchTime) / batchTimeWeight
}

// finishBatch recycles a batch and wakes the goroutines that wait for it. Its done callback must have returned.
func (s *Store) finishBatch(pb *pendingBatch) {
	sess := pb.session
	pb.recycle()
	s.mu.Lock()
	sess.pending--
	failures := sess.takeRefusalLocked()
	s.changed.Broadcast()
	s.mu.Unlock()
	s.reportFailures(failures)
}

// batchFailure is a batch and the error to pass to its done callback.
type batchFailure struct {
	batch *pendingBatch
	err   error
}

// reportFailures calls the done callbacks of failed batches, in order, and finishes the batches.
func (s *Store) reportFailures(failures []batchFailure) {
	for _, failure := range failures {
		failure.batch.done(failure.err)
		s.finishBatch(failure.batch)
	}
}
