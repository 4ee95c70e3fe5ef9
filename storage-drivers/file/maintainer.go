package file

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
)

// startWorkers starts the goroutines of an open store. The caller holds mu.
func (s *Store) startWorkers(im *image.Image) {
	ctx, cancelWorkers := context.WithCancel(context.Background())
	s.cancelWorkers = cancelWorkers
	s.workers.Add(4)
	go s.committer(ctx)
	ended := make(chan struct{})
	s.maintainerDone = ended
	go func() {
		defer s.workers.Done()
		defer close(ended)
		if err := (&maintainer{store: s, image: im}).run(ctx); err != nil {
			s.fail(err)
		}
	}()
	go func() {
		defer s.workers.Done()
		im.WriteBehind(s.fail)
	}()
	go func() {
		defer s.workers.Done()
		s.files.SyncBehind(ctx.Done(), s.fail)
	}()
	if !s.always {
		s.workers.Add(1)
		s.syncerDone = make(chan struct{})
		go s.syncInBackground(ctx, s.syncerDone)
	}
}

// stopWorkers ends the goroutines. All accepted batches must be done.
func (s *Store) stopWorkers() {
	if s.cancelWorkers == nil {
		return
	}
	s.cancelWorkers()
	s.image.Load().Stop()
	s.workers.Wait()
	s.ring.Quiesce()
	s.cancelWorkers = nil
}

// idleTime is the maintainer's tick, and the time without a commit after which the journal gets a durability marker.
const idleTime = time.Second

// Times in ticks.
const (
	// idleTicks without a batch make a store idle: it then reclaims all the space that it can.
	idleTicks = 10
	// passTicks is the time between two reclaim passes over a store that is being written. A pass may cost a
	// checkpoint. Space returns after two passes and spareTicks at the latest.
	passTicks = 20
	// spareTicks is how long a spare file waits for reuse before it is removed.
	spareTicks = 10
)

// roundSegments is how many full segments are copied before a checkpoint frees the old ones.
const roundSegments = 8

// maintainer is the goroutine that writes checkpoints and reclaims space.
type maintainer struct {
	store *Store
	image *image.Image
	plan  *image.Plan // compactions in progress

	marked    uint64        // number of the journal's next group at the last tick
	applied   image.Applied // the last batch at the last tick
	quiet     int           // ticks since the last batch
	sincePass int           // ticks since the last pass
	passed    bool          // there was no batch or checkpoint since the last pass over the idle store
	written   int64         // bytes written to the journal up to the last pass
	trim      func()        // trims the journal after the rotation that the last pass asked for; nil if done

	committed  [burstTicks]int64 // Store.bytesCommitted at the last ticks, the oldest first
	burstEnded bool              // see reclaimAfterBurst
}

// run works until the workers stop or the disk fails.
func (m *maintainer) run(ctx context.Context) error {
	ticker := time.NewTicker(idleTime)
	defer ticker.Stop()
	m.applied = m.image.Mark().Applied
	_, m.written = m.store.ring.Usage()
	for i := range m.committed {
		m.committed[i] = m.store.bytesCommitted()
	}
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			err = m.tick(ctx)
		case <-m.store.checkpointWanted:
			err = m.round(ctx)
		case <-m.store.ring.Prepared():
			err = m.maintainJournal()
		}
		if err != nil {
			return err
		}
	}
}

// tick does the periodic work.
func (m *maintainer) tick(ctx context.Context) error {
	s, im := m.store, m.image
	m.quiet++
	if applied := im.Mark().Applied; applied != m.applied {
		m.applied = applied
		m.quiet = 0
		m.passed = false
	}
	idle := m.quiet >= idleTicks
	m.sincePass++
	if err := m.reclaimAfterBurst(ctx); err != nil {
		return err
	}
	if m.sincePass >= passTicks || idle && !m.passed && m.plan.Empty() {
		m.pass(ctx, idle)
	}
	if idle || m.burstEnded {
		s.files.Shrink()
	} else {
		s.files.Expire(spareTicks)
	}
	_, wasteful := m.planWaste()
	if im.Untidy() || im.Shrunk() >= s.segment || wasteful {
		s.needCheckpoint()
	}
	return m.maintainJournal()
}

// maintainJournal rotates the journal if that was requested, and writes a durability marker if nothing was committed
// since the last tick. A busy committer rotates the journal itself, and needs no marker.
func (m *maintainer) maintainJournal() error {
	s := m.store
	if !s.tryLockCommit() {
		m.marked = 0
		return nil
	}
	defer s.unlockCommit()
	if s.failure() != nil {
		return nil
	}
	err := errors.Join(s.dropFreedFiles(), s.rotateIfWanted(m.image))
	if err == nil {
		err = s.scrubIfDue(m.image)
	}
	next := s.ring.Position().Number
	if err == nil && next == m.marked {
		err = s.ring.Mark()
	}
	m.marked = next
	if err != nil {
		s.fail(err) // before the next holder of the commit lock writes to the journal
	}
	return err
}

// pass shrinks the journal to what was written since the last pass, and begins to compact.
func (m *maintainer) pass(ctx context.Context, idle bool) {
	s := m.store
	_, total := s.ring.Usage()
	written, effort := total-m.written, image.Periodic
	if idle {
		written = 0
		effort = image.Idle
	}
	m.written = total
	m.sincePass = 0
	m.passed = idle
	b := s.budget(m.image)
	if written < b.journal { // otherwise the ring switches files by itself, and needs all of them
		m.trim = func() { s.ring.Trim(1, max(2*written, s.thresholds.RestingJournal)) }
		m.trim()
		s.rotationWanted.Store(true)
	} else {
		m.trim = nil
	}
	if b.limited { // pinned waste may have been freed since
		pinned := s.limiter.pinned.Load()
		s.limiter.pinned.Store(min(pinned, max(pinned+b.excess(), 0)))
	}
	m.plan = m.image.Plan(effort)
	if m.compact(ctx, b, m.interrupted) || m.image.Retired() {
		s.needCheckpoint()
	}
}

// round writes a checkpoint, which frees the retired files, and continues to compact. It requests the next round
// itself.
func (m *maintainer) round(ctx context.Context) error {
	s := m.store
	if plan, _ := m.planWaste(); plan != nil { // first, so that this checkpoint frees the files
		m.plan = plan
		m.compact(ctx, s.budget(m.image), func() bool { return false })
	}
	rotated := s.rotated.Swap(false)
	if err := s.writeCheckpoint(m.image, nil); err != nil {
		return err
	}
	m.passed = false
	if rotated && m.trim != nil {
		m.trim()
		m.trim = nil
	}
	if m.burstEnded {
		s.files.Shrink()
	}
	b := s.budget(m.image)
	if b.limited {
		s.trimJournal(b)
		b = s.budget(m.image)
		if b.excess() > 0 {
			s.files.Shrink()
			b = s.budget(m.image)
		}
		s.limiter.notifyProgress()
		if b.excess() > 0 {
			m.reclaimUrgently(ctx, b)
			return nil
		}
	}
	if m.plan.Empty() {
		m.plan = m.image.Plan(image.Routine)
	}
	if m.compact(ctx, b, m.interrupted) {
		s.needCheckpoint()
	}
	return nil
}

// reclaimUrgently compacts a store that is close to its ceiling. It either requests a round that frees space, or raises
// the ceiling, so a waiting writer always makes progress.
func (m *maintainer) reclaimUrgently(ctx context.Context, b budget) {
	s := m.store
	m.plan = m.image.Plan(image.Pressed)
	m.plan.Limit(b.excess() + b.room/16)
	more := m.compact(ctx, b, func() bool { return false }) || m.image.Retired() || s.ring.Turned() > 1
	if more && s.failure() == nil {
		s.needCheckpoint()
		return
	}
	b = s.budget(m.image)
	if b.excess() > 0 {
		s.limiter.pinned.Add(b.excess())
	}
	s.limiter.notifyProgress()
}

// interrupted reports whether a checkpoint was requested. The journal may be waiting for it.
func (m *maintainer) interrupted() bool { return len(m.store.checkpointWanted) > 0 }

// compact runs a part of the plan, and reports whether another round is needed.
func (m *maintainer) compact(ctx context.Context, b budget, interrupt func() bool) bool {
	s := m.store
	if m.plan.Empty() {
		return false
	}
	copies, room := roundSegments*b.segment, int64(math.MaxInt64)
	if b.limited {
		copies = min(copies, b.room/16)
	}
	if capacity, free := s.gauge.space(); capacity > 0 {
		room = free / 2 // a copy must not take the last free space from the journal
	}
	replaced, err := m.plan.Run(ctx, copies, room, interrupt)
	if err != nil && ctx.Err() == nil {
		s.log.Warn("Segment compaction failed", "store", s.disk.Place(""), "error", err)
		if !replaced {
			m.plan = nil // the next pass tries again
		}
	}
	return replaced || !m.plan.Empty()
}
