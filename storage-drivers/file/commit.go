package file

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

const (
	// batchOverhead is the number of bytes that a batch is charged in addition to its frame.
	batchOverhead = 256
	// keepBuffer is the largest buffer, in bytes, that a group keeps for reuse.
	keepBuffer = 32 << 20
)

// group is a set of batches that are written and synced together.
type group struct {
	id         uint64
	buf        []byte // space for the header, then the frames
	journalBuf []byte // like buf, with locations in place of the out-of-line records
	outOfLine  int64  // bytes of the out-of-line records
	large      int    // bytes of batches with large records
	first      uint64 // number of the first batch
	epoch      uint64
	batches    int // number of frames
	callbacks  []func(error)
	refused    error // why the last batch was refused; it has a callback but no frame
	durable    bool  // at least one batch needs a sync
	erases     bool  // at least one batch erases records
	size       int   // bytes charged to the buffer
	keys       []string
	ended      chan struct{} // closed when the group is done; nil if no goroutine waits
}

func (g *group) reset(id uint64) {
	clear(g.callbacks)
	clear(g.keys)
	*g = group{id: id, buf: g.buf, journalBuf: g.journalBuf, callbacks: g.callbacks[:0], keys: g.keys[:0]}
}

// dropLargeBuffer frees the buffer of a finished group, unless it is small enough to wait for the next.
func (g *group) dropLargeBuffer() {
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
	case s.waiting > 0 && int64(s.waiting+size) > s.effective.buffer:
		return storage.ErrBusy
	}
	s.enqueue(batch, done, size, refusal)
	switch {
	case s.commitLocked: // the holder of the commit lock will find the batch
	case batch.Lend != nil:
		batch.Lend(s.committing)
	default:
		s.wakeCommitter()
	}
	return nil
}

// commitHere commits the open group on the calling goroutine, unless the commit lock is held.
func (s *Store) commitHere() {
	if s.tryLockCommit() {
		s.commit()
		s.unlockCommit()
	}
}

// enqueue adds a batch to the open group. The caller holds mu.
func (s *Store) enqueue(batch *storage.Batch, done func(error), size int, refusal error) {
	g := s.open
	s.number++
	s.waiting += size
	s.gauge.allowance.Add(-int64(size))
	g.size += size
	g.callbacks = append(g.callbacks, done)
	if refusal == nil {
		g.keys, refusal = s.validator.admit(batch, g.keys)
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
			g.buf = make([]byte, 0, 2*journal.Page)
		}
		g.buf = g.buf[:journal.HeaderSize]
	}
	before := len(g.buf)
	if needed := before + size; needed > cap(g.buf) { // append would grow the buffer in small steps, each with a copy
		g.buf = append(make([]byte, 0, grownBuffer(needed)), g.buf...)
	}
	g.buf = frame.Append(g.buf, batch)
	s.countLarge(g, batch, len(g.buf)-before)
	g.batches++
	g.durable = g.durable || batch.Durability == storage.Durable
	for i := range batch.Ops {
		g.erases = g.erases || batch.Ops[i].Erase
	}
}

// grownBuffer returns the capacity for a buffer of needed bytes. A buffer that fits keepBuffer does not outgrow it.
func grownBuffer(needed int) int {
	if needed <= keepBuffer {
		return min(2*needed, keepBuffer)
	}
	return needed + needed/4
}

// wakeCommitter signals the committer that batches are waiting.
func (s *Store) wakeCommitter() {
	select {
	case s.commitWanted <- struct{}{}:
	default:
	}
}

// committer commits the groups that no caller commits, until the workers stop.
func (s *Store) committer(ctx context.Context) {
	defer s.workers.Done()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.commitWanted:
		}
		if !s.tryLockCommit() {
			continue // the holder wakes the committer if batches remain
		}
		for more := true; more; more = s.commit() > 0 {
			s.serveSyncRequest()
		}
		s.unlockCommit()
	}
}

// tryLockCommit takes the commit lock if it is free.
func (s *Store) tryLockCommit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.commitLocked {
		return false
	}
	s.commitLocked = true
	return true
}

// unlockCommit serves sync requests, releases the commit lock, and leaves the remaining batches to the committer.
func (s *Store) unlockCommit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.syncWanted != nil {
		s.mu.Unlock()
		s.serveSyncRequest()
		s.mu.Lock()
	}
	s.commitLocked = false
	if len(s.open.callbacks) > 0 {
		s.wakeCommitter()
	}
}

// commit commits the open group, and returns its number of batches. The caller holds the commit lock.
func (s *Store) commit() int {
	s.mu.Lock()
	g := s.open
	n := len(g.callbacks)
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
	err := s.diskErr
	s.mu.Unlock()
	if err == nil && g.batches > 0 {
		if err = s.persist(g); err != nil {
			err = diskError(err)
			s.fail(err)
		}
	}
	s.scrubber.isDue = s.scrubber.isDue || g.erases
	s.finish(g, err)
	if err == nil {
		if err := s.scrubIfDue(s.image.Load()); err != nil {
			s.fail(diskError(err))
		}
	}
	return n
}

// persist writes a group, syncs it if required, and makes it visible to readers.
func (s *Store) persist(g *group) error {
	im := s.image.Load()
	if err := s.makeRoom(im, int64(len(g.buf))); err != nil {
		return err
	}
	file := s.ring.Position().File
	if err := s.writeAndApply(im, g); err != nil {
		return err
	}
	s.outOfLineTotal.Add(g.outOfLine)
	outOfLineBytes := s.outOfLineBytes.Add(g.outOfLine)
	switched := s.ring.Position().File != file
	if switched {
		s.syncSoon()
	}
	if switched || im.Erasing() || outOfLineBytes >= s.effective.journal {
		s.needCheckpoint()
	}
	im.Throttle()
	return nil
}

// writeAndApply writes a group to the journal, and its large appends to their segments, and applies it to the image.
func (s *Store) writeAndApply(im *image.Image, g *group) error {
	outOfLine, err := s.writeOutOfLine(im, g)
	if err != nil {
		return err
	}
	buf := &g.journalBuf
	if !outOfLine {
		if packed, err := s.pack(im, g); packed || err != nil {
			return err
		}
		buf = &g.buf
	}
	if g.durable && s.always {
		*buf, err = s.ring.Commit(*buf, g.first, g.batches)
	} else {
		*buf, err = s.ring.Write(*buf, g.first, g.batches)
	}
	if err = errors.Join(err, s.awaitExtents()); err != nil {
		return err
	}
	return s.apply(im, g, journal.Frames(*buf))
}

// apply makes a group visible to readers. frames is the group as the journal holds it.
func (s *Store) apply(im *image.Image, g *group, frames []byte) error {
	last := image.Applied{Epoch: g.epoch, Number: g.first + uint64(g.batches) - 1}
	return im.Apply(frames, g.batches, last, s.ring.Position())
}

func (s *Store) needCheckpoint() {
	select {
	case s.checkpointWanted <- struct{}{}:
	default:
	}
}

// finish calls the callbacks of a group. Before the first call, the group's bytes are released from the buffer, and the
// store has stopped if the group failed.
func (s *Store) finish(g *group, err error) {
	s.mu.Lock()
	s.waiting -= g.size
	s.validator.release(g.keys)
	s.mu.Unlock()
	result := err
	for i, done := range g.callbacks {
		if i == g.batches && err == nil {
			result = g.refused
		}
		done(result)
		if result != nil {
			result = stoppedBy(result)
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
	g.dropLargeBuffer()
	s.spare = g
	s.mu.Unlock()
}

// drain waits until every batch accepted before the call is done. It commits them itself if the commit lock is free.
func (s *Store) drain(ctx context.Context) error {
	s.mu.Lock()
	target := s.lastGroupID()
	s.mu.Unlock()
	for {
		s.mu.Lock()
		if s.finished >= target {
			s.mu.Unlock()
			return nil
		}
		if !s.commitLocked {
			s.commitLocked = true
			s.mu.Unlock()
			s.commit()
			s.unlockCommit()
			continue
		}
		ended := s.open.wait()
		if s.current != nil && s.current.id >= target {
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

// lastGroupID returns the ID of the last group that has batches. The caller holds mu.
func (s *Store) lastGroupID() uint64 {
	if len(s.open.callbacks) > 0 {
		return s.open.id
	}
	return s.open.id - 1
}

// wait returns a channel that is closed when the group is done. The caller holds the store's mu.
func (g *group) wait() <-chan struct{} {
	if g.ended == nil {
		g.ended = make(chan struct{})
	}
	return g.ended
}
