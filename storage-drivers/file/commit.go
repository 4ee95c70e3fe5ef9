package file

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/journal"
)

const (
	// batchOverhead is what a batch counts for besides its bytes.
	batchOverhead = 256
	// keepBuffer is how much memory a group keeps for the next one.
	keepBuffer = 32 << 20
)

// group is the batches that are written and synced at once.
type group struct {
	id      uint64
	buf     []byte // room for the header, then frames
	rest    []byte // the same without the records that were placed
	placed  int64  // bytes of these
	large   int    // bytes of batches with large records
	first   uint64 // number of the first batch
	epoch   uint64
	batches int // frames
	dones   []func(error)
	refused error // of the last of dones, which has no frame then
	durable bool  // somebody waits for a sync
	size    int   // what it counts for
	keys    []string
	ended   chan struct{} // closed when it is done, if somebody waits
}

func (g *group) reset(id uint64) {
	clear(g.dones)
	clear(g.keys)
	*g = group{id: id, buf: g.buf, rest: g.rest, dones: g.dones[:0], keys: g.keys[:0]}
	if cap(g.buf) > keepBuffer {
		g.buf = nil
	}
}

// Submit implements [storage.Store].
func (s *Store) Submit(batch *storage.Batch, done func(error)) error {
	refusal := batch.Refusal(limits)
	size := frame.Size(batch) + batchOverhead
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closing:
		return storage.ErrClosed
	case s.stopped != nil:
		return s.stopped
	case s.paused:
		return fmt.Errorf("%w: it is being reopened", storage.ErrStopped)
	case batch.Epoch != s.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the store is at %d", storage.ErrFenced, batch.Epoch, s.epoch)
	case batch.Number != s.number+1:
		return fmt.Errorf("%w: number %d after %d", storage.ErrMalformed, batch.Number, s.number)
	case s.waiting > 0 && int64(s.waiting+size) > s.fitted.buffer:
		return storage.ErrBusy
	}
	s.take(batch, done, size, refusal)
	switch {
	case s.role: // whoever has it sees that there is more
	case batch.Lend != nil:
		batch.Lend(s.committing)
	default:
		s.wake()
	}
	return nil
}

// commitHere commits what waits, unless somebody else is at it.
func (s *Store) commitHere() {
	if s.seize() {
		s.commit()
		s.giveBack()
	}
}

// take puts a batch into the open group.
func (s *Store) take(batch *storage.Batch, done func(error), size int, refusal error) {
	g := s.open
	s.number++
	s.waiting += size
	s.gauge.allowance.Add(-int64(size))
	g.size += size
	g.dones = append(g.dones, done)
	if refusal == nil {
		g.keys, refusal = s.front.admit(batch, g.keys)
	}
	if refusal != nil {
		g.refused = refusal
		s.stopped = stoppedBy(refusal)
		return
	}
	if g.batches == 0 {
		g.first = batch.Number
		g.epoch = batch.Epoch
		if g.buf == nil {
			g.buf = make([]byte, 0, journal.Page)
		}
		g.buf = g.buf[:journal.HeaderSize]
	}
	before := len(g.buf)
	if needed := before + size; needed > cap(g.buf) { // append would grow it in small steps, and copy it each time
		g.buf = append(make([]byte, 0, grownBuffer(needed)), g.buf...)
	}
	g.buf = frame.Append(g.buf, batch)
	s.weigh(g, batch, len(g.buf)-before)
	g.batches++
	g.durable = g.durable || batch.Durability == storage.Durable
}

// grownBuffer returns the capacity for a buffer of so many bytes. One that can be kept does not grow beyond that.
func grownBuffer(needed int) int {
	if needed <= keepBuffer {
		return min(2*needed, keepBuffer)
	}
	return needed + needed/4
}

// wake tells the committer that there is work.
func (s *Store) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// committer commits what nobody else commits, until the store rests.
func (s *Store) committer(ctx context.Context) {
	defer s.running.Done()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
		}
		if !s.seize() {
			continue // whoever has the role tells when there is more
		}
		for more := true; more; more = s.commit() > 0 {
			s.serveSyncRequest()
		}
		s.giveBack()
	}
}

// seize takes the role, if nobody has it.
func (s *Store) seize() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.role {
		return false
	}
	s.role = true
	return true
}

// giveBack gives the role back, and leaves what is left to the committer.
func (s *Store) giveBack() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.syncWanted != nil {
		s.mu.Unlock()
		s.serveSyncRequest()
		s.mu.Lock()
	}
	s.role = false
	if len(s.open.dones) > 0 {
		s.wake()
	}
}

// commit commits what has been gathered, and returns how many batches that was. The caller has the role.
func (s *Store) commit() int {
	s.mu.Lock()
	g := s.open
	n := len(g.dones)
	if n == 0 {
		s.mu.Unlock()
		return 0
	}
	next := s.spare
	s.spare = nil
	if next == nil {
		next = &group{}
	}
	next.reset(g.id + 1)
	s.open = next
	s.current = g
	err := s.broken
	s.mu.Unlock()
	if err == nil && g.batches > 0 {
		if err = s.persist(g); err != nil {
			err = diskError(err)
			s.fail(err)
		}
	}
	s.finish(g, err)
	return n
}

// persist makes a group what readers see, and durable if that is asked.
func (s *Store) persist(g *group) error {
	im := s.image.Load()
	if err := s.makeRoom(im, int64(len(g.buf))); err != nil {
		return err
	}
	file := s.ring.Position().File
	buf, err := s.write(im, g)
	if err = errors.Join(err, s.landed()); err != nil {
		return err
	}
	last := image.Applied{Epoch: g.epoch, Number: g.first + uint64(g.batches) - 1}
	if err := im.Apply(journal.Frames(buf), g.batches, last, s.ring.Position()); err != nil {
		return err
	}
	behind := s.behind.Add(g.placed)
	if s.ring.Position().File != file || im.Erasing() || behind >= s.fitted.journal {
		s.needCheckpoint()
	}
	im.Throttle()
	return nil
}

// write writes a group, and returns it as the journal has it. Records that are placed may still be on their way, unless the group is durable.
func (s *Store) write(im *image.Image, g *group) ([]byte, error) {
	buf := &g.buf
	if placed, err := s.place(im, g); err != nil {
		return nil, err
	} else if placed {
		buf = &g.rest
	}
	var err error
	if g.durable && s.always {
		*buf, err = s.ring.Commit(*buf, g.first, g.batches)
	} else {
		*buf, err = s.ring.Write(*buf, g.first, g.batches)
	}
	return *buf, err
}

func (s *Store) needCheckpoint() {
	select {
	case s.request <- struct{}{}:
	default:
	}
}

// finish tells everybody what became of a group. Before the first one hears of it, its bytes
// count no more, and the store has stopped if it failed.
func (s *Store) finish(g *group, err error) {
	s.mu.Lock()
	s.waiting -= g.size
	s.front.settle(g.keys)
	s.mu.Unlock()
	verdict := err
	for i, done := range g.dones {
		if i == g.batches && err == nil {
			verdict = g.refused
		}
		done(verdict)
		if verdict != nil {
			verdict = stoppedBy(verdict)
		}
	}
	s.mu.Lock()
	s.current = nil
	s.finished = g.id
	if err == nil && (!s.always || !s.ring.Unsynced()) {
		s.synced = g.id
	}
	if g.ended != nil {
		close(g.ended)
	}
	s.spare = g
	s.mu.Unlock()
}

// settle waits until every batch taken before the call is done. It commits itself if nobody does.
func (s *Store) settle(ctx context.Context) error {
	s.mu.Lock()
	goal := s.goal()
	s.mu.Unlock()
	for {
		s.mu.Lock()
		if s.finished >= goal {
			s.mu.Unlock()
			return nil
		}
		if !s.role {
			s.role = true
			s.mu.Unlock()
			s.commit()
			s.giveBack()
			continue
		}
		ended := s.open.wait()
		if s.current != nil && s.current.id >= goal {
			ended = s.current.wait()
		}
		s.mu.Unlock()
		select {
		case <-ended:
		case <-ctx.Done():
			return fmt.Errorf("waiting for the store: %w", ctx.Err())
		}
	}
}

// goal is the identity of the last group with something in it. It is called with mu locked.
func (s *Store) goal() uint64 {
	if len(s.open.dones) > 0 {
		return s.open.id
	}
	return s.open.id - 1
}

// wait is closed when the group is done. It is called with the store's mu locked.
func (g *group) wait() <-chan struct{} {
	if g.ended == nil {
		g.ended = make(chan struct{})
	}
	return g.ended
}
