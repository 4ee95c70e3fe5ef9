package store

import (
	"errors"
	"sort"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// flight is a batch on its way to the driver. When its done has returned, its memory
// is used for another one.
type flight struct {
	session *Session
	number  uint64 // of the batch in its session
	size    int
	records int
	logs    bool // it creates or drops logs, and the store has a catalogue
	done    func(error)
	batch   storage.Batch // as the driver gets it
	at      position      // zero until it is handed over
	failed  error         // what the driver said, or why it is not handed over at all
	settled func(error)   // the driver's callback
}

var hangar sync.Pool // of flights

// board makes a flight of a batch.
func (e *Session) board(batch *storage.Batch, done func(error)) *flight {
	f, ok := hangar.Get().(*flight)
	if !ok {
		f = new(flight)
		f.settled = func(err error) { f.session.store.settle(f, err) }
	}
	f.session = e
	f.number = batch.Number
	f.done = done
	f.batch = *batch
	f.size = batch.Size() + batchOverhead
	f.records = 0
	return f
}

// retire gives the memory of a flight back.
func (f *flight) retire() {
	*f = flight{settled: f.settled}
	hangar.Put(f)
}

// outcome is the flight as its session knows it.
func (f *flight) outcome() outcome { return outcome{number: f.number, at: f.at} }

// flights is a queue of batches in order: those that were handed over, then those that wait for it.
type flights struct {
	list []*flight
	head int
}

func (q *flights) len() int { return len(q.list) - q.head }

func (q *flights) push(f *flight) {
	if q.head > len(q.list)/2 && q.head > 64 {
		n := copy(q.list, q.list[q.head:])
		clear(q.list[n:])
		q.list = q.list[:n]
		q.head = 0
	}
	q.list = append(q.list, f)
}

// pop takes the oldest out.
func (q *flights) pop() {
	q.list[q.head] = nil
	q.head++
	if q.head == len(q.list) {
		q.list = q.list[:0]
		q.head = 0
	}
}

// drop takes the youngest out.
func (q *flights) drop() {
	q.list[len(q.list)-1] = nil
	q.list = q.list[:len(q.list)-1]
}

// all are the batches, the oldest first.
func (q *flights) all() []*flight { return q.list[q.head:] }

// next is the oldest that waits, or nil.
func (q *flights) next() *flight {
	all := q.all()
	i := sort.Search(len(all), func(i int) bool { return all[i].at == position{} })
	if i == len(all) {
		return nil
	}
	return all[i]
}

// replace makes the queue consist of others.
func (q *flights) replace(others []*flight) {
	q.list = others
	q.head = 0
}

// submit takes a batch from a session.
func (s *Store) submit(e *Session, batch *storage.Batch, done func(error)) error {
	f := e.board(batch, done)
	f.failed = batch.Refusal(s.description.Limits)
	if f.failed == nil {
		if err := s.finish(f); err != nil {
			f.retire()
			return err
		}
	}
	if f.logs {
		s.beforeLogChanges(f.batch.Ops)
	}
	s.handing.Lock()
	defer s.handing.Unlock()
	s.mu.Lock()
	if err := s.admitLocked(f); err != nil {
		s.mu.Unlock()
		f.retire()
		return err
	}
	e.number++
	e.pending++
	if f.failed != nil {
		e.refused = f
		verdicts := e.refusalLocked()
		s.mu.Unlock()
		s.fail(verdicts)
		return nil
	}
	s.bytes += f.size
	s.flights.push(f)
	s.watchLocked()
	if s.phase == recovering || s.flights.next() != f || s.heldLocked(f) {
		f.batch.Lend = nil // it is somebody else who hands it over
		s.releaseLocked()
		s.mu.Unlock()
		return nil // handed over when the store is back, or a snapshot has what it needs
	}
	s.launchLocked(f)
	s.mu.Unlock()
	if s.fly(f) == storage.ErrBusy {
		s.mu.Lock()
		s.flights.drop()
		s.bytes -= f.size
		e.number--
		e.pending--
		s.changed.Broadcast()
		s.mu.Unlock()
		f.retire()
		return storage.ErrBusy
	}
	return nil // if the store has stopped, it waits until that is over
}

// admitLocked tells why a batch is not taken.
func (s *Store) admitLocked(f *flight) error {
	err := f.session.admitLocked(&f.batch)
	switch {
	case err != nil:
		return err
	case s.phase == closed:
		return storage.ErrClosed
	case s.phase == offline:
		return stoppedBy(s.cause)
	case s.bytes > 0 && s.bytes+f.size > s.budget:
		return storage.ErrBusy
	}
	return nil
}

// finish fills in what the layer adds to a batch: sums, or seals and sums.
func (s *Store) finish(f *flight) error {
	for i := range f.batch.Ops {
		op := &f.batch.Ops[i]
		f.records += len(op.Records)
		if op.Kind == storage.Create || op.Kind == storage.Drop {
			f.logs = s.catalogue != nil
		}
	}
	if s.sealer != nil {
		ops, err := s.sealer.Ops(f.batch.Ops)
		f.batch.Ops = ops
		return err
	}
	for i := range f.batch.Ops {
		op := &f.batch.Ops[i]
		for k := range op.Records {
			op.Records[k].Sum = storage.RecordSum(&op.Records[k])
		}
		if op.Kind == storage.Put {
			op.Document.Sum = storage.DocumentSum(&op.Document)
		}
	}
	return nil
}

// launchLocked gives the next batch its place in the driver's order. The caller holds handing, and
// lets it fly at once.
func (s *Store) launchLocked(f *flight) {
	f.at = position{s.epoch, s.number + 1}
	f.batch.Epoch = f.at.epoch
	f.batch.Number = f.at.number
	s.flying++
}

// fly gives the driver the batch that was launched. It returns ErrBusy if that may succeed
// later, and another error if the store has stopped: then the batch waits again. After nil it may be gone. The
// caller holds handing.
func (s *Store) fly(f *flight) error {
	err := s.inner.Submit(&f.batch, f.settled)
	if err == nil {
		s.number++
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f.at = position{}
	f.batch.Lend = nil
	s.flying--
	if errors.Is(err, storage.ErrBusy) {
		return storage.ErrBusy
	}
	s.stopLocked(err)
	return err
}

// settle is what the driver calls when a batch is done.
func (s *Store) settle(f *flight, err error) {
	s.mu.Lock()
	s.flying--
	s.stall.answered = true
	if err != nil {
		f.failed = err
		s.stopLocked(err)
		s.changed.Broadcast() // the recoverer waits for the last of them
		s.mu.Unlock()
		return
	}
	s.flights.pop()
	s.doneLocked(f)
	confirms := f.logs && f.batch.Durability == storage.Durable && s.opening.Class == storage.SurvivesPower
	s.mu.Unlock()
	if confirms {
		s.afterLogChanges(f.batch.Ops)
	}
	f.done(nil)
	s.leave(f)
}

// doneLocked counts a batch that was applied.
func (s *Store) doneLocked(f *flight) {
	f.session.appliedLocked(f.outcome())
	if f.batch.Durability == storage.Durable {
		s.durable = f.at
	}
	s.fruitless = false
	s.bytes -= f.size
	s.counts.Batches++
	s.counts.Records += uint64(f.records)
	s.counts.Bytes += uint64(f.size - batchOverhead)
}

// leave lets those go on who wait for the batch, after its done has been called.
func (s *Store) leave(f *flight) {
	e := f.session
	f.retire()
	s.mu.Lock()
	e.pending--
	verdicts := e.refusalLocked()
	s.changed.Broadcast()
	s.mu.Unlock()
	s.fail(verdicts)
}

// verdict is what a flight's submitter is told.
type verdict struct {
	flight *flight
	err    error
}

// fail tells submitters of failures, in order.
func (s *Store) fail(verdicts []verdict) {
	for _, v := range verdicts {
		v.flight.done(v.err)
		s.leave(v.flight)
	}
}
