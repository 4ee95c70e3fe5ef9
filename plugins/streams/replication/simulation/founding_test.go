package simulation

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
)

func TestStreamWhoseStoreChangesBeforeItsFoundersStartGetsALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"a", "b", "c", "d", "e"}
		s := &simulation{cluster: newCluster(t, 1, names, invariant.Mistakes{}), random: simkit.Random(1, 0)}
		defer s.close()
		defer func() {
			if cause := recover(); cause != nil || len(s.Violations()) > 0 {
				t.Errorf("%v: %q\n%s", cause, s.Violations(), s.Journal)
			}
		}()
		s.start(names...)
		s.settle()
		s.moveBeforeFounding()
		s.heal()
		s.settle()
	})
}

// A server creates its declared streams as soon as it is ready, which the others may be only later.
func TestStreamCreatedWhileANewClusterStartsNeedsNoRescue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"a", "b", "c"}
		s := &simulation{cluster: newCluster(t, 1, names, invariant.Mistakes{}), random: simkit.Random(1, 0)}
		defer s.close()
		defer func() {
			if cause := recover(); cause != nil || len(s.Violations()) > 0 || s.Count("Restarted the group") > 0 {
				t.Errorf("%v: %q\n%s", cause, s.Violations(), s.Journal)
			}
		}()
		var created atomic.Bool
		s.prepare = func(server string) error {
			if server == "a" || created.Load() {
				return nil
			}
			return errors.New("not yet")
		}
		s.start(names...)
		s.await("the stream's creation", time.Second, func() error {
			return s.ask("a", func(m *meta.Cluster, ctx context.Context) error {
				_, err := m.Create(ctx, specOf("S", 3), "")
				return err
			})
		})
		s.await("the assignment on all servers", time.Second, func() error {
			lacksIt := func(other *server) bool { return len(other.controller.Copies()) == 0 }
			if slices.ContainsFunc(s.running(), lacksIt) {
				return errors.New("one lacks it")
			}
			return nil
		})
		created.Store(true)
		s.settle()
	})
}

// moveBeforeFounding creates streams and changes their store, while two servers hear nothing.
func (s *simulation) moveBeforeFounding() {
	leader := s.server("a").meta.Status().Leader
	absent := s.except(leader, "e")[:2]
	for _, name := range absent {
		s.network.Isolate(name)
	}
	for _, stream := range []string{"V", "W", "X", "Y", "Z"} { // so that some have both as founders
		err := s.ask(leader, func(m *meta.Cluster, ctx context.Context) error {
			spec := specOf(stream, 4)
			a, err := m.Create(ctx, spec, "")
			if err != nil {
				return err
			}
			spec.Store = otherStore
			_, err = m.Update(ctx, a.ID, spec, "")
			return err
		})
		if err != nil {
			s.abort("%v", err)
		}
	}
	s.crash(faulty.LoseNothing(), absent...)
}

// With this seed, a stream is created right after a rescue. Its store changes before two of its founders have heard of
// it, and one of them lacks the new store.
func TestLeavingServerWithoutTheNewStoreHelpsToStartAGroup(t *testing.T) {
	t.Parallel()
	journal := simulate(t, 900697, allEpisodes, invariant.Mistakes{})
	if violations := journal.Violations(); len(violations) > 0 {
		t.Errorf("%q\n%s", violations, journal)
	}
}
