package file

import (
	"context"
	"math"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/image"
)

// work starts the goroutines of an open store. It is called with mu locked.
func (s *Store) work(im *image.Image) {
	ctx, halt := context.WithCancel(context.Background())
	s.halt = halt
	s.running.Add(4)
	go s.committer(ctx)
	ended := make(chan struct{})
	s.keeperEnded = ended
	go func() {
		defer s.running.Done()
		defer close(ended)
		if err := (&keeper{store: s, image: im}).run(ctx); err != nil {
			s.fail(err)
		}
	}()
	go func() {
		defer s.running.Done()
		im.WriteBehind(s.fail)
	}()
	go func() {
		defer s.running.Done()
		s.files.SyncBehind(ctx.Done(), s.fail)
	}()
	if !s.always {
		s.running.Add(1)
		go s.syncing(ctx)
	}
}

// rest ends the goroutines. Every batch taken is done.
func (s *Store) rest() {
	if s.halt == nil {
		return
	}
	s.halt()
	s.image.Load().Stop()
	s.running.Wait()
	s.halt = nil
}

// idleTime is the keeper's tick, and how long nothing is committed before the journal is marked.
const idleTime = time.Second

// Times in ticks.
const (
	// idleTicks without a batch make a store idle: it gives back all the space that it can.
	idleTicks = 10
	// passTicks lie between two passes over a store that is being written. A pass may cost a checkpoint. Space returns
	// after two passes and spareTicks at the latest.
	passTicks = 20
	// spareTicks is how long a spare file waits to be used before it is removed.
	spareTicks = 10
)

// roundSegments is how many full segments are copied before a checkpoint frees the old ones.
const roundSegments = 8

// keeper is the goroutine that makes checkpoints and gives space back.
type keeper struct {
	store *Store
	image *image.Image
	plan  *image.Plan // compactions that are under way

	marked    uint64        // number of the journal's next group at the last tick
	applied   image.Applied // the last batch at the last tick
	quiet     int           // ticks since a batch
	sincePass int           // ticks
	passed    bool          // no batch and no checkpoint has come since the last pass over the idle store
	written   int64         // to the journal, up to the last pass
	trim      func()        // trims the journal after the rotation that the last pass asked for; nil if done
}

// run works until the store rests, or the disk fails.
func (k *keeper) run(ctx context.Context) error {
	ticker := time.NewTicker(idleTime)
	defer ticker.Stop()
	k.applied = k.image.Mark().Applied
	_, k.written = k.store.ring.Usage()
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			err = k.tick(ctx)
		case <-k.store.request:
			err = k.round(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// tick does what depends on time.
func (k *keeper) tick(ctx context.Context) error {
	s, im := k.store, k.image
	k.quiet++
	if applied := im.Mark().Applied; applied != k.applied {
		k.applied = applied
		k.quiet = 0
		k.passed = false
	}
	idle := k.quiet >= idleTicks
	k.sincePass++
	if k.sincePass >= passTicks || idle && !k.passed && k.plan.Empty() {
		k.pass(ctx, idle)
	}
	if idle {
		s.files.Shrink()
	} else {
		s.files.Expire(spareTicks)
	}
	if im.Untidy() || im.Shrunk() >= s.segment {
		s.needCheckpoint()
	}
	return k.tendJournal()
}

// tendJournal rotates the journal if that is wanted, and marks it if nothing was committed since the last tick. A busy
// committer does the first itself, and makes the second needless.
func (k *keeper) tendJournal() error {
	s := k.store
	if !s.seize() {
		k.marked = 0
		return nil
	}
	defer s.giveBack()
	if s.failure() != nil {
		return nil
	}
	err := s.rotateIfWanted(k.image)
	next := s.ring.Position().Number
	if err == nil && next == k.marked {
		err = s.ring.Mark()
	}
	k.marked = next
	if err != nil {
		s.fail(err) // before the next holder of the role writes to the journal
	}
	return err
}

// pass fits the journal to what was written since the last pass, and begins to compact.
func (k *keeper) pass(ctx context.Context, idle bool) {
	s := k.store
	_, total := s.ring.Usage()
	written, effort := total-k.written, image.Periodic
	if idle {
		written = 0
		effort = image.Idle
	}
	k.written = total
	k.sincePass = 0
	k.passed = idle
	b := s.budget(k.image)
	if written < b.journal { // else the ring turns by itself, and all its files are of use
		k.trim = func() { s.ring.Trim(1, max(2*written, s.thresholds.RestingJournal)) }
		k.trim()
		s.rotationWanted.Store(true)
	} else {
		k.trim = nil
	}
	if b.limited { // what was pinned may be free by now
		pinned := s.limiter.pinned.Load()
		s.limiter.pinned.Store(min(pinned, max(pinned+b.excess(), 0)))
	}
	k.plan = k.image.Plan(effort)
	if k.compact(ctx, b, k.interrupted) || k.image.Retired() {
		s.needCheckpoint()
	}
}

// round makes a checkpoint, which frees what was retired, and compacts some more. It asks for the next round itself.
func (k *keeper) round(ctx context.Context) error {
	s := k.store
	rotated := s.rotated.Swap(false)
	if err := s.save(k.image, nil); err != nil {
		return err
	}
	k.passed = false
	if rotated && k.trim != nil {
		k.trim()
		k.trim = nil
	}
	b := s.budget(k.image)
	if b.limited {
		s.trimJournal(b)
		b = s.budget(k.image)
		if b.excess() > 0 {
			s.files.Shrink()
			b = s.budget(k.image)
		}
		s.limiter.announce()
		if b.excess() > 0 {
			k.relieve(ctx, b)
			return nil
		}
	}
	if k.plan.Empty() {
		k.plan = k.image.Plan(image.Routine)
	}
	if k.compact(ctx, b, k.interrupted) {
		s.needCheckpoint()
	}
	return nil
}

// relieve compacts a store that is close to its ceiling. It either asks for a round that frees something, or raises the
// ceiling, so a writer never waits in vain.
func (k *keeper) relieve(ctx context.Context, b budget) {
	s := k.store
	k.plan = k.image.Plan(image.Pressed)
	k.plan.Limit(b.excess() + b.room/16)
	more := k.compact(ctx, b, func() bool { return false }) || k.image.Retired() || s.ring.Turned() > 1
	if more && s.failure() == nil {
		s.needCheckpoint()
		return
	}
	b = s.budget(k.image)
	if b.excess() > 0 {
		s.limiter.pinned.Add(b.excess())
	}
	s.limiter.announce()
}

// interrupted tells whether a checkpoint is wanted: the journal may be waiting for it.
func (k *keeper) interrupted() bool { return len(k.store.request) > 0 }

// compact runs a part of the plan, and reports whether a round is to follow.
func (k *keeper) compact(ctx context.Context, b budget, interrupt func() bool) bool {
	s := k.store
	if k.plan.Empty() {
		return false
	}
	copies, room := roundSegments*b.segment, int64(math.MaxInt64)
	if b.limited {
		copies = min(copies, b.room/16)
	}
	if capacity, free := s.gauge.space(); capacity > 0 {
		room = free / 2 // a copy must not take the last room from the journal
	}
	replaced, err := k.plan.Run(ctx, copies, room, interrupt)
	if err != nil && ctx.Err() == nil {
		s.log.Warn("Segment compaction failed", "store", s.disk.Place(""), "error", err)
		if !replaced {
			k.plan = nil // the next pass tries again
		}
	}
	return replaced || !k.plan.Empty()
}
