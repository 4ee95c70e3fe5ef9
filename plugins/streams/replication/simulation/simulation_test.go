package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestSimulation(t *testing.T) {
	t.Parallel()
	for _, seed := range simkit.Seeds(testsize.Pick(testsize.ForRace(4, 2), 5000)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			journal := simulate(t, seed, allEpisodes, invariant.Mistakes{})
			if violations := journal.Violations(); len(violations) > 0 {
				t.Errorf("%q\n%s", violations, journal)
			}
		})
	}
}

// simulate runs one seed, and returns its journal.
func simulate(t *testing.T, seed uint64, episodes []episode, mistakes invariant.Mistakes) (journal *simkit.Journal) {
	synctest.Test(t, func(t *testing.T) {
		random := simkit.Random(seed, 0)
		names := []string{"a", "b", "c", "d", "e"}[:pick(random, 3, 3, 3, 4, 4, 5)]
		s := &simulation{cluster: newCluster(t, seed, names, mistakes), random: random}
		journal = s.Journal
		defer s.close()
		defer s.stopWorkload()
		defer func() {
			if cause := recover(); cause != nil && cause != (aborted{}) {
				panic(cause)
			}
		}()
		s.run(episodes)
	})
	return journal
}

// simulation injects the faults of one run.
type simulation struct {
	*cluster
	random   *rand.Rand
	workload *workload // nil while there is none
	rescued  bool      // the meta group was rescued, so old copies of moved streams may stay offline
	restored bool      // a server was restored, so copies may have returned to an earlier store
}

// episodesPerRun is the number of faults that a run recovers from.
const episodesPerRun = 3

func (s *simulation) run(episodes []episode) {
	s.logBytes = pick[int64](s.random, 1<<10, 0)
	if s.random.IntN(4) == 0 {
		s.storeAsSingleServer(s.anyServer(), streamNames[0])
	}
	s.start(s.names...)
	s.backUp()
	s.settle()
	for range episodesPerRun {
		s.work(3 + s.random.IntN(4))
		s.sleep(2 * time.Second)
		pick(s.random, episodes...)(s)
	}
	s.heal()
	s.settle()
	s.check()
}

func (s *simulation) anyServer() string { return pick(s.random, s.names...) }

func (s *simulation) sleep(most time.Duration) { time.Sleep(upTo(s.random, most)) }

// work starts a workload in place of the running one.
func (s *simulation) work(requests int) {
	s.stopWorkload()
	s.workload = s.startWorkload(s.random, requests)
}

func (s *simulation) stopWorkload() {
	if s.workload != nil {
		s.workload.stop()
		s.workload = nil
	}
}

// heal ends all faults, and starts all servers.
func (s *simulation) heal() {
	s.Logf("HEAL")
	s.network.HealAll()
	s.network.SetBandwidth(0)
	for _, name := range s.names {
		s.network.SetDelay(name, 0)
	}
	for _, running := range s.running() {
		running.stalled.Store(false)
		running.disks.data.Heal()
		running.disks.other.Heal()
		running.disks.meta.Heal()
	}
	s.start(s.names...)
}

// settle stops the workload, and waits until the cluster has nothing left to do.
func (s *simulation) settle() {
	s.stopWorkload()
	s.await("the cluster to settle", 250*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := s.settled(); err != nil {
			return err
		}
		// A request whose answer was lost may still take effect.
		return errors.Join(s.running()[0].meta.Barrier(ctx), s.settled())
	})
	s.Logf("SETTLED")
	s.history.recovered()
	s.backUp()
}

// check verifies a cluster that has settled.
func (s *simulation) check() {
	for _, a := range s.assignments() {
		s.await("a publish", 250*time.Millisecond, func() error { return s.serves(a) })
	}
	s.await("old copies to be deleted", 250*time.Millisecond, s.storesOnlyWhatIsAssigned)
	s.checkStores()
	s.settle()
	existing := make(map[meta.ID]map[uint64]string)
	for _, a := range s.assignments() {
		for _, name := range a.Members {
			messages, err := contents(s.server(name).controller.Copy(a.ID).Stream())
			if err != nil {
				s.abort("%s cannot read %s: %v", name, a.Name, err)
			}
			if first, ok := existing[a.ID]; ok && !maps.Equal(first, messages) {
				s.Violate("the replicas of %s on %s and %s differ", a.Name, a.Members[0], name)
			}
			existing[a.ID] = messages
		}
	}
	s.history.check(existing)
	s.checkStrays(existing)
	s.await("the deployments", 250*time.Millisecond, s.runSameDeployments)
	s.checkDeploymentHistory()
	lowest := slices.Min(slices.Collect(maps.Values(s.levels)))
	s.await("the format level", 250*time.Millisecond, func() error {
		if lowest == meta.FormatLevel { // today's servers write this level until the first move of a shared store
			lowest = 3
		}
		if level := s.running()[0].meta.Level(); level != lowest {
			return fmt.Errorf("it is %d, with the servers at %v", level, s.levels)
		}
		return nil
	})
}

// checkStrays verifies the strays of another history. A server leaves one if it is restored from a backup with messages
// that the cluster has lost since.
func (s *simulation) checkStrays(existing map[meta.ID]map[uint64]string) {
	for _, running := range s.running() {
		for _, plain := range running.engine.Streams() {
			if !hasAnotherHistory(plain) {
				continue
			}
			name := running.name + ":" + plain.Name().Stream
			messages, err := contents(plain)
			if err != nil {
				s.abort("reading the stray %s: %v", name, err)
			}
			s.history.checkStray(name, messages, existing)
		}
	}
}

func hasAnotherHistory(plain *engine.Stream) bool { return plain.Name().Kind == fork.StrayKind(kind) }

// storesOnlyWhatIsAssigned leaves the strays of another history to checkStrays.
func (s *simulation) storesOnlyWhatIsAssigned() error {
	for _, running := range s.running() {
		var stored []meta.ID
		for _, plain := range running.engine.Streams() {
			if !hasAnotherHistory(plain) {
				stored = append(stored, plain.ID())
			}
		}
		for _, r := range running.engine.Replicas() {
			stored = append(stored, r.ID)
		}
		for _, id := range stored {
			a := running.meta.Get(id)
			if a == nil || a.Deleted || a.Role(running.name) != meta.Member && !s.rescued {
				return fmt.Errorf("%s keeps a copy of %v", running.name, id)
			}
		}
	}
	return nil
}
