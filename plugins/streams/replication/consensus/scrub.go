package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/base/wait"
)

// A replica that is current may still be damaged where it was not read. So before other replicas are deleted or
// overwritten, the one that stays reads all its state, and repairs it from them.

const (
	minScrubPause = time.Second
	maxScrubPause = 30 * time.Second
	scrubPoll     = 10 * time.Millisecond
)

// ErrScrubbing means that a replica has not finished reading its state.
var ErrScrubbing = errors.New("the remaining replica is being verified")

// scrub is the supervisor's state for Repairer.Scrub. A result holds while the leader and the wanted servers stay.
type scrub struct {
	leader Member
	wanted []string

	cancel   context.CancelFunc // nil unless an attempt runs
	result   chan error
	attempts int   // that have ended
	err      error // of the last of them
	next     time.Time
}

// scrubResult is the outcome of a scrub, as Status reports it.
type scrubResult struct {
	wanted []string
	err    error
}

// superviseScrub forgets a result that no longer holds, and collects a new one.
func (s *supervisor) superviseScrub(in *instance) {
	s.mu.Lock()
	wanted := s.wanted
	s.mu.Unlock()
	c, leader := &s.scrub, in.leader()
	if leader != c.leader || !slices.Equal(wanted, c.wanted) {
		if c.cancel != nil {
			c.cancel()
		}
		*c = scrub{leader: leader, wanted: wanted}
		s.scrubResult.Store(nil)
	}
	select {
	case err := <-c.result:
		s.endScrub(err)
	default:
	}
}

func (s *supervisor) endScrub(err error) {
	c := &s.scrub
	if err != nil && (c.err == nil || c.err.Error() != err.Error()) {
		s.logger.Error("Replica cannot read all its data, so the other replicas keep theirs; retrying", "error", err)
	}
	c.cancel()
	c.cancel = nil
	c.err = err
	c.next = time.Now().Add(wait.Delay(minScrubPause, maxScrubPause, c.attempts))
	c.attempts++
	s.scrubResult.Store(&scrubResult{c.wanted, err})
}

// requireScrub returns nil if a scrub has succeeded. Otherwise it starts one when that is due, and returns ErrScrubbing
// or the last failure.
func (s *supervisor) requireScrub() error {
	c := &s.scrub
	if s.options.Repairer == nil || c.attempts > 0 && c.err == nil {
		return nil
	}
	if c.cancel == nil && !time.Now().Before(c.next) {
		ctx, cancel := context.WithCancel(s.ctx)
		result := make(chan error, 1)
		c.cancel = cancel
		c.result = result
		s.tasks.Go(func() {
			result <- s.options.Repairer.Scrub(ctx)
			s.poke()
		})
	}
	if c.attempts == 0 {
		return ErrScrubbing
	}
	return c.err
}

// awaitScrub waits until a scrub has ended, whatever its result. The scrub outlasts ctx, for the next call.
func (g *Group) awaitScrub(ctx context.Context) error {
	poll := func(s *supervisor) error {
		if err := s.disk.Load().writer.failure(); err != nil {
			return err
		}
		if err := s.requireScrub(); errors.Is(err, ErrScrubbing) {
			return err
		}
		return nil
	}
	for {
		err := g.do(ctx, poll)
		if !errors.Is(err, ErrScrubbing) || !wait.Sleep(ctx, scrubPoll) {
			return err
		}
	}
}

// scrubIfOthersLeave is requireScrub for a wanted replica while other servers are about to delete theirs.
func (s *supervisor) scrubIfOthersLeave() error {
	s.mu.Lock()
	stays, unverified := slices.Contains(s.wanted, s.node.server), s.unverifiedLocked()
	s.mu.Unlock()
	if stays && unverified != nil {
		_ = s.requireScrub() // its result may be for other wanted servers
	}
	return unverified
}

// unverifiedLocked implements Status.Unverified.
func (g *Group) unverifiedLocked() error {
	if mistake.ShrinksUnverified.Planted() {
		return nil
	}
	leaves := func(server string) bool { return !slices.Contains(g.wanted, server) }
	if g.options.Repairer == nil || len(g.wanted) == 0 || !slices.ContainsFunc(g.holders, leaves) {
		return nil
	}
	if result := g.scrubResult.Load(); result != nil && slices.Equal(result.wanted, g.wanted) {
		return result.err
	}
	return ErrScrubbing
}
