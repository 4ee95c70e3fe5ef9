package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
)

// A survey is repeated after slowRetry, since a standby can be promoted while the chosen host still answers. The first
// repeat comes after quickRetry. So do the others while the choice is not a preferred host and a host is missing, since
// that is likely to be the primary.
const quickRetry, slowRetry = time.Second, 15 * time.Second

// hostSelector keeps the choice among several PostgreSQL hosts up to date. A search outlasts the login that has started
// it, so a silent host does not use up the time of each login. It is safe for concurrent use.
type hostSelector struct {
	surveyor
	source
	configs *credentials

	ctx      context.Context // ends at close
	cancel   context.CancelFunc
	searches wait.Group

	mu      sync.Mutex // guards all below
	current *search    // nil until a connection is needed, and while no host answers
	last    *choice    // the latest conclusive one, or nil
}

// search is a survey that connections wait for. Its choice is set when done is closed.
type search struct {
	done chan struct{}
	choice
}

// choiceNote is the key of a notedChoice, with which the next authenticator continues after a reload.
type choiceNote struct{}

type notedChoice struct {
	dsn string
	*search
}

func newHostSelector(from source, configs *credentials) *hostSelector {
	s := &hostSelector{source: from, configs: configs}
	s.prefersPrimary = !strings.Contains(from.dsn, "target_session_attrs")
	s.timelines = timelines{from.notes}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	note, _ := from.notes.Load(choiceNote{})
	if inherited, found := note.(notedChoice); found && inherited.dsn == from.dsn {
		s.current = inherited.search
		s.last = &inherited.choice
		s.searches.Go(func() { s.follow(inherited.search) })
	}
	return s
}

// await returns the selected host, and searches for one if there is none.
func (s *hostSelector) await(ctx context.Context) (*search, error) {
	s.mu.Lock()
	if s.current == nil {
		s.beginLocked()
	}
	current := s.current
	s.mu.Unlock()
	select {
	case <-current.done:
		return current, current.err
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for the hosts to answer: %w", ctx.Err())
	}
}

// discard starts a search, unless another one has replaced the one whose host has failed.
func (s *hostSelector) discard(failed *search) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == failed {
		s.notes.Delete(choiceNote{})
		s.beginLocked()
	}
}

func (s *hostSelector) beginLocked() {
	first := &search{done: make(chan struct{})}
	s.current = first
	s.searches.Go(func() {
		first.choice = s.run(choice{})
		s.replace(first, first)
		close(first.done)
		if first.isConclusive() {
			s.follow(first)
		}
	})
}

// follow repeats the survey until current is discarded.
func (s *hostSelector) follow(current *search) {
	for pause := quickRetry; wait.Sleep(s.ctx, pause); {
		next := &search{done: current.done, choice: s.run(current.choice)}
		mayBeBusy := current.preferred && !next.preferred && slices.Contains(next.missing, current.address)
		if !next.isConclusive() || mayBeBusy { // open connections may still work
			next = current
		}
		if !s.replace(current, next) {
			return
		}
		current = next
		pause = slowRetry
		if !current.preferred && len(current.missing) > 0 {
			pause = quickRetry
		}
	}
}

func (s *hostSelector) run(current choice) (result choice) {
	err := s.configs.use(func(config *pgx.ConnConfig) error {
		result = s.survey(s.ctx, config, current)
		return result.err
	})
	result.err = err
	return result
}

// replace reports false if old is no longer the current search.
func (s *hostSelector) replace(old, next *search) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != old {
		return false
	}
	if !next.isConclusive() {
		s.current = nil
		return true
	}
	before := s.last
	s.current = next
	s.last = &next.choice
	s.notes.Store(choiceNote{}, notedChoice{s.dsn, next})
	s.reportLocked(before, &next.choice)
	return true
}

// reportLocked logs a change of the choice. If logins have moved to a preferred host, the connected clients are checked
// again: the earlier host may have lacked a deletion. before may be nil.
func (s *hostSelector) reportLocked(before, now *choice) {
	if warning, _ := now.degradation(); warning != "" {
		if earlier, _ := before.degradation(); warning != earlier {
			s.broker.Log().Warn("The authenticator " + warning)
		}
	}
	if before == nil || !now.preferred || before.preferred && before.address == now.address {
		return
	}
	s.broker.Log().Info("Logins use a preferred host", "host", now.address.String())
	s.searches.Go(func() { _ = s.broker.Announce(host.Change{}) }) // fails only if the driver is closed
}

// degradation returns what is amiss although logins work, and the remedy. c may be nil.
func (c *choice) degradation() (summary, advice string) {
	switch {
	case c == nil || c.err != nil:
	case c.standby && !c.preferred:
		return fmt.Sprintf("uses the standby %s, because no primary answers", c.address),
			"A standby may still have users whom you have deleted. Bring the primary back, or promote a standby."
	case len(c.former) > 0:
		return fmt.Sprintf("ignores %s, a former primary, and uses %s", c.former[0], c.address),
			"Stop the former primary, or make it a standby."
	}
	return "", ""
}

// lastChoice returns the latest conclusive choice, or nil.
func (s *hostSelector) lastChoice() *choice {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// hasLeft reports whether another host is selected.
func (s *hostSelector) hasLeft(at address) bool {
	last := s.lastChoice()
	return last != nil && last.address != at
}

func (s *hostSelector) close() {
	s.cancel()
	s.searches.Wait()
}
