package crashtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// Check configures how histories are run, and how many crash states are examined.
type Check struct {
	Open    Opener // opens the store after a power loss
	Work    Opener // opens the store before it; Open if nil. Tests of the check plant mistakes here.
	Batches int    // approximate number per history
	Faults  bool   // the disk sometimes fails or is full
	Every   int    // one in so many operations is examined; all if zero
	Losses  int    // random losses at each examined operation, in addition to the fixed ones
	Nested  int    // one in so many disks loses power again, during and after recovery; none if zero
	States  *States
	// Pause, if set, is sometimes called to let time pass for the store's background work. It needs a virtual clock.
	Pause func(time.Duration)
	// SyncInterval is set for a store of class storage.SurvivesProcess. It must keep what it has acknowledged if only
	// the process ends, and also at a power loss once a longer Pause has passed.
	SyncInterval time.Duration

	rolling bool // see workload.rolling
}

// States counts distinct crash states. It is safe for concurrent use.
type States struct {
	mu     sync.Mutex
	seen   map[uint64]struct{}
	opened int
}

// add counts a disk that is opened.
func (s *States) add(digest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil {
		s.seen = map[uint64]struct{}{}
	}
	s.seen[digest] = struct{}{}
	s.opened++
}

// Distinct returns how many different disks were opened.
func (s *States) Distinct() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.seen)
}

// Opened returns how many disks were opened.
func (s *States) Opened() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.opened
}

// Run runs one history on an empty disk, and examines the disks that a power loss could leave. An error is a bug in the
// store, and has the details to investigate it.
func (c *Check) Run(seed uint64) error {
	d := faulty.New()
	d.Record()
	h := newHistory(d, emptySteps(), 0)
	work := c.Work
	if work == nil {
		work = c.Open
	}
	load := newWorkload(seed)
	load.rolling = c.rolling
	s, err := begin(h, load, work)
	if err == nil {
		err = errors.Join(c.play(s), s.abandon())
	}
	if err != nil {
		return fmt.Errorf("seed %d, after %d operations, while nothing was lost: %w\n%s",
			seed, d.Recorded(), err, recent(d.History()))
	}
	random := rand.New(rand.NewPCG(seed, 3))
	if err := c.examine(h, random, max(c.Every, 1), c.Nested > 0); err != nil {
		return fmt.Errorf("seed %d: %w", seed, err)
	}
	return nil
}

// play runs the steps of a history.
func (c *Check) play(s *session) error {
	for range c.Batches {
		if err := c.playStep(s); err != nil {
			return err
		}
	}
	if s.random.IntN(3) == 0 {
		return s.close()
	}
	return s.await()
}

func (c *Check) playStep(s *session) error {
	if c.Pause != nil && s.random.IntN(10) == 0 {
		// In whole seconds, so that the next batches meet what a timer of the store begins.
		if err := c.pause(s, []time.Duration{1, 10, 11, 12, 30}[s.random.IntN(5)]*time.Second); err != nil {
			return err
		}
	}
	switch n := s.random.IntN(100); {
	case n == 0:
		return s.restart()
	case n == 1:
		return s.reopen()
	case n == 2:
		return s.refuse()
	case n < 6 && c.Faults:
		return s.runFault()
	case n == 6 && c.Faults:
		return s.runReadFault()
	case n < 10:
		return s.sync()
	case n < 40:
		if err := s.await(); err != nil {
			return err
		}
	}
	durability := storage.Durable
	if s.random.IntN(4) == 0 {
		durability = storage.Deferred
	}
	return s.submit(durability)
}

// pause lets time pass. A store that syncs at intervals has then made the earlier batches durable.
func (c *Check) pause(s *session, d time.Duration) error {
	if c.SyncInterval == 0 || d <= c.SyncInterval {
		c.Pause(d)
		return nil
	}
	if err := s.await(); err != nil {
		return err
	}
	c.Pause(d)
	s.ack(s.last())
	return nil
}

// examine checks the disks that a power loss could leave, at one in every operations.
func (c *Check) examine(h *history, random *rand.Rand, every int, nested bool) error {
	played := h.disk.Playback()
	found := map[uint64]position{}
	for skip := random.IntN(every); played.Next(); skip-- {
		if skip > 0 {
			continue
		}
		skip = every
		losses := []faulty.Loss{faulty.LoseUnsynced(), faulty.TearLast(random.Uint64())}
		if random.IntN(8) == 0 || c.SyncInterval > 0 {
			losses = append(losses, faulty.LoseNothing())
		}
		for range c.Losses {
			losses = append(losses, faulty.LoseSome(random.Uint64()))
		}
		for _, loss := range losses {
			left := &crashState{
				Check: c, history: h, disk: played.Crash(loss), at: played.Done(), seed: random.Uint64(),
				powerLost: loss != faulty.LoseNothing(),
			}
			if err := left.verify(found, nested && random.IntN(c.Nested) == 0); err != nil {
				return fmt.Errorf("power lost after operation %d (%v): %w\n%s",
					played.Done(), loss, err, recent(h.disk.History()[:played.Done()]))
			}
		}
	}
	return nil
}

// crashState is a disk after a power loss.
type crashState struct {
	*Check
	history   *history
	disk      *faulty.Disk
	at        int // operations of the history before the power loss
	seed      uint64
	powerLost bool // otherwise only the process has ended
}

// position identifies the last batch that a store had when it was opened.
type position struct{ epoch, number uint64 }

// verify opens the disk and compares it with the model. A disk with the same content as an earlier one is not opened
// again, but the position found on that one must be valid here too.
func (r *crashState) verify(found map[uint64]position, deep bool) error {
	digest, possible := r.disk.Digest(), r.history.possible(r.at, r.powerLost)
	if was, ok := found[digest]; ok {
		if !slices.ContainsFunc(possible, func(s *step) bool { return was == position{s.epoch, s.number} }) {
			return fmt.Errorf("opened at batch %d of epoch %d, want one from %d of %d",
				was.number, was.epoch, possible[0].number, possible[0].epoch)
		}
		return nil
	}
	if r.States != nil {
		r.States.add(digest)
	}
	if deep {
		r.disk.Record()
	}
	h := newHistory(r.disk, possible, r.history.epoch(r.at))
	s, err := begin(h, newWorkload(r.seed), r.Open)
	if err != nil {
		return err
	}
	at := h.last()
	found[digest] = position{at.epoch, at.number}
	if err := errors.Join(r.resume(s, deep), s.abandon()); err != nil {
		return fmt.Errorf("opened at batch %d of epoch %d, then: %w", at.number, at.epoch, err)
	}
	if !deep {
		return nil
	}
	random := rand.New(rand.NewPCG(r.seed, 4))
	const points = 12
	if err := r.examine(h, random, r.disk.Recorded()/points+1, false); err != nil {
		return fmt.Errorf("opened at batch %d of epoch %d, seed %d, then again %w", at.number, at.epoch, r.seed, err)
	}
	return nil
}

// resume writes to a recovered store: always if power is lost again, otherwise sometimes.
func (r *crashState) resume(s *session, deep bool) error {
	if s.random.IntN(4) == 0 {
		if err := s.scrub(); err != nil {
			return err
		}
	}
	if !deep && s.random.IntN(8) > 0 {
		return nil
	}
	for range 1 + s.random.IntN(12) {
		if err := s.submit(storage.Durable); err != nil {
			return err
		}
	}
	if err := s.await(); err != nil {
		return err
	}
	if err := s.compare(); err != nil {
		return err
	}
	return s.restart()
}

// recent formats the last operations.
func recent(ops []faulty.Operation) string {
	const shown = 30
	var b strings.Builder
	for i := max(0, len(ops)-shown); i < len(ops); i++ {
		fmt.Fprintf(&b, "  %d: %v\n", i+1, ops[i])
	}
	return b.String()
}
