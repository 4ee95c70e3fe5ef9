package consensus

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// simulation drives one group through faults while clients write. The seed fixes the faults, latencies, pauses and
// incarnations. Goroutine scheduling and the library's timers are not repeatable, so a failure prints its journal.
type simulation struct {
	*testCluster
	random *rand.Rand
	all    string // the letters of all servers, members or not
	calm   atomic.Bool
}

var faults = map[string]func(*simulation){
	"power loss on one": func(s *simulation) {
		victim := s.anyServer()
		s.powerLoss(victim)
		s.pause(1500)
		s.start(victim)
	},
	"power loss on all": func(s *simulation) {
		s.powerLoss(s.all)
		s.start(s.shuffled(s.all))
	},
	"minority down": func(s *simulation) {
		if !s.settle() {
			return
		}
		leader, followers := s.roles()
		victims := (leader + followers)[:(len(s.wanted)-1)/2]
		s.powerLoss(victims)
		s.expectProgress("with a minority down")
		s.start(victims)
	},
	"power loss in an election": func(s *simulation) {
		leader, followers := s.roles()
		s.transfer(leader)
		s.pause(12)
		s.powerLoss(followers)
		s.start(followers)
	},
	"leader isolated": func(s *simulation) {
		leader, _ := s.roles()
		s.net.Isolate(leader)
		s.pause(4000)
		s.net.HealAll()
	},
	// The followers lose their connections and elect another leader, while the old one only finds them silent.
	"leader deposed unawares": func(s *simulation) {
		leader, followers := s.roles()
		s.partition(leader)
		for name := range strings.SplitSeq(followers, "") {
			s.group(name).node.down(leader)
		}
		s.pause(4000)
		s.net.HealAll()
	},
	"links cut one way": func(s *simulation) {
		for range 1 + s.random.IntN(4) {
			from, to := s.anyServer(), s.anyServer()
			s.logf("CUT %s to %s", from, to)
			s.net.Cut(from, to)
		}
		s.pause(5000)
		s.net.HealAll()
	},
	// A large entry takes seconds on each link, and no leader may be deposed for that.
	"narrow links": func(s *simulation) {
		if !s.settle() {
			return
		}
		defer s.calm.Store(s.calm.Swap(true))
		s.expectProgress("before the links become narrow")
		s.net.SetBandwidth(16 << 10)
		defer s.net.SetBandwidth(0)
		if leader := s.findLeader(); leader != nil {
			outcome := leader.submit((16 + s.random.IntN(100)) << 10)
			if outcome != nil && <-outcome != nil {
				s.fail("a large entry has failed on narrow links")
			}
		}
	},
	"transfer": func(s *simulation) {
		leader, _ := s.roles()
		s.transfer(leader)
	},
	"new instance": func(s *simulation) {
		if in := s.group(s.anyServer()).instance.Load(); in != nil {
			in.retire("the simulation says so")
		}
	},
	"failing disk": func(s *simulation) {
		leader, _ := s.roles()
		victim := s.server(s.anyServer())
		victim.disk.Inject(faulty.Fault{
			Kind: []faulty.Kind{faulty.Sync, faulty.Write}[s.random.IntN(2)], Times: s.random.IntN(3),
		})
		s.transfer(leader) // makes it write its term
		s.pause(3000)
		victim.disk.Heal()
	},
	"full disk": func(s *simulation) {
		victim := s.server(s.anyServer())
		victim.disk.Limit(victim.disk.Used())
		s.pause(3000)
		victim.disk.Heal()
	},
	"hanging disk": func(s *simulation) {
		victim := s.server(s.anyServer())
		victim.syncLag.Store(int64(time.Hour))
		s.pause(9000)
		victim.syncLag.Store(0)
	},
	// The only replicas that have the latest entries are a bare majority. One of them is slow and loses power, and then
	// forms a majority with those that were away.
	"slow disk loses power": func(s *simulation) {
		leader, followers := s.roles()
		majority, away := s.split(leader + followers)
		slow := s.anyOf(majority)
		s.partition(away)
		s.server(slow).syncLag.Store(int64(time.Second))
		s.pause(400)
		s.powerLoss(slow)
		s.repartition(away+slow, func() { s.start(slow) })
	},
	// The same, but that replica loses its whole disk.
	"wiped in a partition": func(s *simulation) {
		if !s.settle() {
			return
		}
		leader, followers := s.roles()
		majority, away := s.split(leader + followers)
		victim := s.anyOf(majority)
		s.partition(away)
		s.pause(400)
		s.wipe(victim)
		s.repartition(away+victim, func() { s.start(victim) })
	},
	"wiped": func(s *simulation) {
		if victim := s.anyServer(); s.settle() {
			s.wipe(victim)
			s.start(victim)
		}
	},
	"restored from a snapshot": func(s *simulation) {
		victim := s.anyServer()
		if !s.settle() {
			return
		}
		restore := s.snapshot(victim)
		if s.pause(1000); s.settle() {
			restore()
			s.start(victim)
			s.settle()
		}
	},
	// The only replicas that have the latest entries are a bare majority. One of them goes back to an earlier state, and
	// the others restart behind slow links.
	"restored with a minority behind": func(s *simulation) {
		if !s.settle() {
			return
		}
		leader, followers := s.roles()
		majority, away := s.split(leader + followers)
		order := s.shuffled(majority)
		victim, slow := order[:1], order[1:]
		restore := s.snapshot(victim)
		if self := s.group(victim).Status().Self; slices.Contains(s.founders, self) && s.random.IntN(2) == 0 {
			restore = func() { s.disks[victim] = faulty.New() } // from before the group
		}
		s.pause(500)
		s.partition(away)
		s.pause(1000)
		s.powerLoss(majority)
		restore()
		s.pause(4000)
		s.net.HealAll()
		for name := range strings.SplitSeq(slow, "") {
			s.net.SetDelay(name, time.Duration(s.random.IntN(150))*time.Millisecond)
			defer s.net.SetDelay(name, 0)
		}
		s.start(s.shuffled(majority))
		s.settle()
	},
	"storage limit": func(s *simulation) {
		victim := s.server(s.anyServer())
		victim.limit.Store(int64(len(victim.toy.list()) + 1))
		s.pause(5000)
		victim.limit.Store(0)
	},
	"new incarnation": func(s *simulation) {
		if victim := s.anyServer(); s.settle() {
			s.powerLoss(victim)
			s.incarnations[victim]++
			s.start(victim)
		}
	},
	"flipped bits": func(s *simulation) {
		victim := s.anyServer()
		if !s.settle() {
			return
		}
		s.powerLoss(victim)
		disk := s.disks[victim]
		for _, name := range slices.Sorted(maps.Keys(disk.Files())) {
			if used := len(strings.TrimRight(string(disk.Bytes(name)), "\x00")); used > 0 && s.random.IntN(3) == 0 {
				s.logf("FLIP in %s", name)
				_ = disk.Flip(name, s.random.Int64N(int64(used)), 0x10)
			}
		}
		s.damaged[victim] = true
		s.start(victim)
		s.settle()
	},
	"resync": func(s *simulation) {
		if victim := s.anyServer(); s.settle() {
			s.group(victim).Resync()
		}
	},
	"members change": func(s *simulation) {
		s.setMembers(s.shuffled(s.all)[:3+s.random.IntN(len(s.all)-2)])
		s.pause(300)
	},
}

// simulate runs one history with faults from the list, and returns the violations and the journal.
func simulate(t *testing.T, seed int, names []string, plant func(*testCluster)) (violations []string, journal string) {
	return simulateWith(t, seed, plant, func(s *simulation) {
		for i := 0; i < 12 && !s.failed(); i++ {
			s.pause(1000)
			name := names[s.random.IntN(len(names))]
			s.logf("FAULT %s", name)
			faults[name](s)
		}
	})
}

// simulateWith is simulate for the faults that a function inflicts.
func simulateWith(
	t *testing.T, seed int, plant func(*testCluster), inflict func(*simulation),
) (violations []string, journal string) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{random: rand.New(rand.NewPCG(uint64(seed), 0)), all: "abcd"}
		if seed%4 == 3 {
			s.all = "abcdef"
		}
		s.testCluster = newTestCluster(t, s.all[1:], seed)
		s.holders = strings.Split(s.all, "")
		s.dropProposal = func() bool { return !s.calm.Load() && s.chance.IntN(300) == 0 }
		if seed%2 == 1 {
			s.logBytes = 4 << 10
		}
		if seed%3 == 0 { // elections and reads then fall into leases
			s.promiseTime = 500 * time.Millisecond
		}
		s.unsynced = seed%5 < 2
		plant(s.testCluster)
		s.run(inflict)
		s.close()
		violations, journal = s.findings()
	})
	if simkit.Replaying() && len(violations) == 0 {
		fmt.Println(journal)
	}
	return violations, journal
}

func (s *simulation) run(inflict func(*simulation)) {
	s.start(s.all)
	ctx, stop := context.WithCancel(context.Background())
	expired, expire := context.WithCancel(ctx)
	expire()
	var clients sync.WaitGroup
	clients.Go(func() {
		for wait.Sleep(ctx, s.upTo(150*time.Millisecond)) {
			for _, server := range s.running() {
				for range 1 + s.chance.IntN(4)*s.chance.IntN(2) {
					server.submit(s.chance.IntN(100))
				}
			}
		}
	})
	clients.Go(func() {
		for wait.Sleep(ctx, s.upTo(300*time.Millisecond)) {
			for _, server := range s.running() {
				server.readByLease()
				if server.name != "b" { // the others get notices of commits
					_ = server.toy.group.WaitApplied(expired)
				}
				for range s.chance.IntN(2) {
					server.read()
				}
			}
		}
	})
	inflict(s)
	s.calm.Store(true)
	if s.settle() {
		s.expectProgress("after healing")
	}
	stop()
	clients.Wait()
	if !s.failed() && !eventually(30*time.Second, func() bool { return s.disagreement() == "" }) {
		s.fail(s.disagreement())
	}
	for _, server := range s.running() {
		if server.toy.group.Status().Generation != 0 {
			s.fail("the group was restarted although it had a majority")
		}
	}
}

func (s *simulation) fail(text string) {
	s.dump()
	s.running()[0].violate("%s", text)
}

func (s *simulation) failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.violations) > 0
}

// settle waits until every wanted server has a current voter, so that the loss of one is the loss of a minority.
func (s *simulation) settle() bool {
	settled := func() bool {
		leader := s.findLeader()
		if leader == nil {
			return false
		}
		status := leader.toy.group.Status()
		return status.Settled && leader.toy.group.disk.Load().log.latest().consistsOf(s.wanted) &&
			!slices.ContainsFunc(status.Members, func(m MemberStatus) bool {
				own := s.group(m.Server).Status()
				return own.Self != m.Member || !own.Current || !own.Settled || !m.Current
			})
	}
	if !eventually(30*time.Second, func() bool { return s.failed() || settled() }) {
		s.fail("the group does not settle")
	}
	return !s.failed()
}

func (s *simulation) expectProgress(when string) {
	acknowledged := func() uint64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.acknowledged
	}
	calm, before := s.calm.Swap(true), acknowledged()
	if !eventually(20*time.Second, func() bool { return acknowledged() > before }) {
		s.fail("nothing is acknowledged " + when)
	}
	s.calm.Store(calm)
}

func (s *simulation) pause(maxMillis int) {
	time.Sleep(time.Duration(s.random.IntN(maxMillis*1000)) * time.Microsecond)
}

func (s *simulation) anyOf(letters string) string {
	return string(letters[s.random.IntN(len(letters))])
}
func (s *simulation) anyServer() string { return s.anyOf(s.all) }

func (s *simulation) shuffled(letters string) string {
	b := []byte(letters)
	s.random.Shuffle(len(b), func(i, k int) { b[i], b[k] = b[k], b[i] })
	return string(b)
}

// roles returns the leader, or any wanted server if there is none, and the other wanted servers.
func (s *simulation) roles() (leader, followers string) {
	members := s.shuffled(strings.Join(s.wanted, ""))
	if leader = members[:1]; s.findLeader() != nil {
		leader = s.findLeader().name
	}
	return leader, strings.ReplaceAll(members, leader, "")
}

func (s *simulation) split(members string) (majority, rest string) {
	return members[:len(members)/2+1], members[len(members)/2+1:]
}

func (s *simulation) partition(side string) {
	s.logf("PARTITION %s", side)
	for _, a := range side {
		for _, b := range s.all {
			if !strings.ContainsRune(side, b) {
				s.net.Cut(string(a), string(b))
				s.net.Cut(string(b), string(a))
			}
		}
	}
}

// repartition replaces the partition with another for some seconds.
func (s *simulation) repartition(side string, then func()) {
	s.partition(side)
	for _, a := range side {
		for _, b := range side {
			s.net.Heal(string(a), string(b))
		}
	}
	then()
	time.Sleep(3 * time.Second)
	s.pause(2000)
	s.net.HealAll()
}

func (s *simulation) powerLoss(names string) {
	seed := s.random.Uint64()
	s.crashWith(names, []faulty.Loss{faulty.LoseUnsynced(), faulty.TearLast(seed), faulty.LoseSome(seed)}[seed%3])
}

func (s *simulation) transfer(name string) {
	g := s.group(name)
	go func() { s.logf("TRANSFER from %s: %v", name, g.Transfer(context.Background(), "")) }()
}

func TestSimulation(t *testing.T) {
	t.Parallel()
	for _, seed := range simkit.Seeds(testsize.Pick(testsize.ForRace(4, 2), 2000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			violations, journal := simulate(t, int(seed), slices.Sorted(maps.Keys(faults)), func(*testCluster) {})
			if len(violations) > 0 {
				t.Errorf("%s\n%s", violations[0], journal)
			}
		})
	}
}
