package replica_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// TestSimulation runs clients against a replicated stream while servers, disks and links fail. A seed chooses the
// configuration, the faults, latencies and incarnations. A failure prints its history.
func TestSimulation(t *testing.T) {
	t.Parallel()
	for _, seed := range simkit.Seeds(testsize.Pick(testsize.PickExtended(t, 2, 6), 5000)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			random, founders := rand.New(rand.NewPCG(seed, 22)), "abc"
			if seed%10 == 9 {
				founders = "abcde"
			}
			inSeededCluster(t, founders, seed, func(_ *testing.T, c *cluster) {
				(&simulation{cluster: c, random: random}).run(testsize.Pick(3, 6))
			})
		})
	}
}

// simulation injects the faults of one run.
type simulation struct {
	*cluster
	random   *rand.Rand
	workload *workload
	members  string // the wanted servers
	all      string // those, and the ones that were members before
	// victim is the only server that loses acknowledged data, so that a majority always has it.
	victim string
	// marks are old messages whose copies damageSeveral may damage, once.
	marks   map[uint64]string
	damaged bool
}

func (s *simulation) run(faults int) {
	s.members = strings.Join(s.wanted, "")
	s.all, s.victim = s.members, s.pick(s.members)
	s.settings.MaxPerSubject, s.settings.Expiring = 2, true
	s.settings.Retention = [...]engine.Retention{engine.Limits, engine.Limits, engine.WorkQueue}[s.random.IntN(3)]
	s.logBytes = [...]int64{1 << 10, 16 << 10, 0}[s.random.IntN(3)]
	if s.random.IntN(3) == 0 {
		s.sealed = s.pick(s.members)
	}
	if s.random.IntN(5) == 0 {
		s.inMemory = s.victim
	}
	s.Logf("victim %s, in memory %q, sealed %q, log of %d bytes", s.victim, s.inMemory, s.sealed, s.logBytes)
	s.start(s.members)
	if s.random.IntN(4) == 0 {
		s.storeMarks()
	}
	s.workload = startWorkload(s.cluster)
	defer s.workload.stop()
	for range faults {
		s.workload.burst(10 * time.Millisecond)
		s.sleep(10 * time.Millisecond)
		s.inject()
		if s.random.IntN(3) == 0 { // two faults at once
			s.sleep(300 * time.Millisecond)
			s.inject()
		}
		s.sleep([...]time.Duration{50 * time.Millisecond, time.Second, 7 * time.Second}[s.random.IntN(3)])
		s.heal()
		if s.random.IntN(3) > 0 {
			s.await("a leader", func() bool { return len(s.leaders()) > 0 })
		}
	}
	s.workload.finish()
	contents := s.leader().contents()
	for seq, text := range s.marks {
		if !strings.HasSuffix(contents[seq], text) {
			s.Violate("message %d is lost, although one good copy was left", seq)
		}
	}
	for _, text := range []string{diverged, "Checkpoint is unusable", "cannot be used", "is an old copy"} {
		if s.Count(text) > 0 && s.Count("FLIP") == 0 {
			s.Violate("without damage, a server logged %q", text)
		}
	}
	if s.Count("Restarted the group") > 0 {
		s.Violate("the group was rescued although a majority had its data")
	}
}

func (s *simulation) sleep(most time.Duration) {
	time.Sleep(time.Duration(s.random.Int64N(int64(most))))
}

func (s *simulation) pick(names string) string { return string(names[s.random.IntN(len(names))]) }

// target returns a running server, more often than not a leader; or nil.
func (s *simulation) target() *server {
	candidates := s.leaders()
	if s.random.IntN(3) == 0 || len(candidates) == 0 {
		candidates = s.running()
	}
	if len(candidates) == 0 {
		return nil
	}
	return candidates[s.random.IntN(len(candidates))]
}

func (s *simulation) loss() faulty.Loss {
	seed := s.random.Uint64()
	return [...]faulty.Loss{
		faulty.LoseNothing(), faulty.LoseUnsynced(), faulty.LoseUnsynced(),
		faulty.TearLast(seed), faulty.LoseSome(seed),
	}[s.random.IntN(5)]
}

func (s *simulation) inject() {
	target := s.target()
	if target == nil {
		return
	}
	if len(s.marks) > 0 && !s.damaged && s.random.IntN(2) == 0 {
		s.damageSeveral()
		return
	}
	switch s.random.IntN(13) {
	case 0, 1:
		s.crash(target.name, s.loss())
	case 2:
		s.crash(s.all, s.loss())
	case 3:
		s.Logf("ISOLATE %s", target.name)
		s.net.Isolate(target.name)
	case 4:
		s.cutOneWay(target.name)
	case 5:
		s.Logf("STALL %s", target.name)
		target.stalled.Store(true)
	case 6:
		s.failDisk(target)
	case 7, 8:
		s.Logf("TRANSFER from %s", target.name)
		_ = target.replica.Transfer(s.t.Context(), "") // it fails on a follower, or with other faults
	case 9:
		s.wipe(s.victim)
	case 10:
		s.flipBits()
	case 11:
		s.changeMembers()
	case 12:
		s.Logf("STOP %s", target.name)
		target.stalled.Store(false)
		_ = target.replica.Close(s.t.Context()) // its store may have failed
		s.crash(target.name, faulty.LoseNothing())
	}
}

func (s *simulation) cutOneWay(name string) {
	outgoing := s.random.IntN(2) == 0
	for other := range strings.SplitSeq(s.all, "") {
		from, to := other, name
		if outgoing {
			from, to = name, other
		}
		if from != to && s.random.IntN(4) > 0 {
			s.Logf("CUT %s to %s", from, to)
			s.net.Cut(from, to)
		}
	}
}

func (s *simulation) failDisk(target *server) {
	if target.disk == nil {
		return
	}
	kind := s.random.IntN(3)
	s.Logf("DISK of %s fails: %s", target.name, [...]string{"writes", "syncs", "full"}[kind])
	if kind == 2 {
		target.disk.Limit(target.disk.Used())
	} else {
		failing := [...]faulty.Kind{faulty.Write, faulty.Sync}[kind]
		target.disk.Inject(faulty.Fault{Kind: failing, Times: s.random.IntN(3)})
	}
}

// flipBits damages data on the victim's disk while it is down.
func (s *simulation) flipBits() {
	s.crash(s.victim, faulty.LoseNothing())
	d := s.disks[s.victim]
	if d == nil {
		return
	}
	files := slices.Sorted(maps.Keys(d.Files()))
	for range 3 {
		name := files[s.random.IntN(len(files))]
		if used := len(strings.TrimRight(string(d.Bytes(name)), "\x00")); used > 0 {
			offset := s.random.Int64N(int64(used))
			s.Logf("FLIP %s: %s at %d", s.victim, name, offset)
			s.check(d.Flip(name, offset, 1<<s.random.IntN(8)))
		}
	}
}

// storeMarks stores messages that no client removes, and enough others that they leave the journals.
func (s *simulation) storeMarks() {
	leader := s.converge()
	s.marks = make(map[uint64]string)
	for i := range 6 {
		s.marks[leader.publish(fmt.Sprint("mark.", i), mark(i))] = mark(i)
	}
	for range 30 {
		leader.publish("filler", strings.Repeat("x", 20000))
	}
	time.Sleep(time.Minute)
}

// damageSeveral damages each marked message on most servers. It spares one founder that will not lose its disk. The
// servers are running, or all are down.
func (s *simulation) damageSeveral() {
	s.damaged = true
	if s.random.IntN(2) == 0 {
		s.crash(s.all, faulty.LoseNothing())
	}
	keepers := strings.ReplaceAll(s.all[:len(s.founders)], s.victim, "")
	for i := range len(s.marks) {
		keeper := s.pick(keepers)
		for name := range strings.SplitSeq(s.all, "") {
			d := s.disks[name]
			if name != keeper && d != nil && s.random.IntN(4) > 0 && len(findOnDisk(d, mark(i))) > 0 {
				s.Logf("FLIP %s: %q", name, mark(i))
				s.damage(name, mark(i))
			}
		}
	}
}

// changeMembers replaces one member with a spare server.
func (s *simulation) changeMembers() {
	spare := "z"
	for name := range strings.SplitSeq(s.all, "") {
		if !strings.Contains(s.members, name) {
			spare = name
		}
	}
	if !strings.Contains(s.all, spare) {
		s.all += spare
	}
	s.members = strings.Replace(s.members, s.pick(s.members), spare, 1)
	s.setMembers(s.members)
	s.restart(spare)
}

func (s *simulation) heal() {
	s.Logf("HEAL")
	s.net.HealAll()
	for name := range strings.SplitSeq(s.all, "") {
		if running := s.server(name); running == nil {
			s.restart(name)
		} else if running.stalled.Store(false); running.disk != nil {
			running.disk.Heal()
		}
	}
}

// restart starts a server unless it runs. If the victim's store is too damaged for that, it gets a new disk.
func (s *simulation) restart(name string) {
	if s.server(name) != nil {
		return
	}
	booted, err := s.boot(name)
	if err == nil {
		if err = booted.openReplica(); err != nil {
			booted.shutDown()
		}
	}
	if err != nil && name == s.victim && s.Count("FLIP") > 0 {
		s.Logf("NEW DISK for %s: %v", name, err)
		delete(s.disks, name)
		s.start(name)
		return
	}
	s.check(err)
}
