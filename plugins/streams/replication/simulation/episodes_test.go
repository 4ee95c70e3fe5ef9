package simulation

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// episode is one fault of a run. It begins with all servers running, and ends so. One that destroys a server's data
// also waits until the server is healthy, as the manual asks of an operator.
type episode func(*simulation)

var allEpisodes = []episode{
	(*simulation).outages, (*simulation).outages, (*simulation).outages,
	(*simulation).restore, (*simulation).restore, (*simulation).restore,
	(*simulation).restoreBesideAStaleServer,
	(*simulation).wipe, (*simulation).replaceServers, (*simulation).removeServer,
	(*simulation).damageReplicas, (*simulation).rescue, (*simulation).upgrade,
	(*simulation).moveInOrder, (*simulation).interruptMove, (*simulation).interruptMove,
}

// outages inflicts one or two faults that lose nothing that was synced.
func (s *simulation) outages() {
	for range 1 + s.random.IntN(2) {
		s.outage()
		s.sleep(300 * time.Millisecond)
	}
	s.sleep(pick(s.random, 50*time.Millisecond, time.Second, 7*time.Second))
	s.heal()
}

func (s *simulation) loss() faulty.Loss {
	seed := s.random.Uint64()
	return pick(s.random, faulty.LoseNothing(), faulty.LoseUnsynced(), faulty.TearLast(seed), faulty.LoseSome(seed))
}

func (s *simulation) outage() {
	target := s.server(s.anyServer())
	if target == nil {
		return
	}
	s.workload.hurry()
	s.sleep(10 * time.Millisecond)
	switch s.random.IntN(10) {
	case 0, 1:
		s.crash(s.loss(), target.name)
	case 2:
		s.crash(s.loss(), s.names...)
	case 3:
		s.stop(target.name)
	case 4:
		s.Logf("ISOLATE %s", target.name)
		s.network.Isolate(target.name)
	case 5:
		other := pick(s.random, s.except(target.name)...)
		s.Logf("CUT %s to %s", target.name, other)
		s.network.Cut(target.name, other)
	case 6:
		s.Logf("STALL %s", target.name)
		target.stalled.Store(true)
	case 7:
		s.Logf("DISK of %s fails", target.name)
		fault := faulty.Fault{Kind: pick(s.random, faulty.Write, faulty.Sync), Times: s.random.IntN(3)}
		pick(s.random, target.disks.data, target.disks.other, target.disks.meta).Inject(fault)
	case 8:
		s.slowDown(target.name)
	case 9:
		bandwidth := pick(s.random, 10_000, 100_000)
		s.Logf("NARROW links of %d bytes per second", bandwidth)
		s.network.SetBandwidth(bandwidth)
	}
}

// slowDown gives a server slow links.
func (s *simulation) slowDown(name string) {
	delay := pick(s.random, 5*time.Millisecond, 50*time.Millisecond, 300*time.Millisecond)
	s.Logf("DELAY %s by %v", name, delay)
	s.network.SetDelay(name, delay)
}

// crashForGood crashes a server whose data is about to be destroyed, and withdraws the promises about the streams of
// which it may have had the only copy. No request of the operator may be under way.
func (s *simulation) crashForGood(name string) {
	victim := s.server(name)
	s.crash(faulty.LoseNothing(), name)
	for _, a := range slices.Concat(s.assignments(), victim.meta.List(account)) {
		if mayHoldAlone(a, name) {
			s.history.destroy(a.ID)
		}
	}
	for _, stray := range victim.controller.Strays() {
		s.history.destroy(stray.ID)
	}
}

func mayHoldAlone(a *meta.Assignment, server string) bool {
	alone := []string{server}
	return slices.Equal(a.Members, alone) ||
		a.Change != nil && (slices.Equal(a.Change.Members, alone) || slices.Contains(a.Change.Sole, server))
}

// awaitHealth returns at once when a server says that it is healthy.
func (s *simulation) awaitHealth(name string) {
	s.await("the health of "+name, 20*time.Millisecond, s.server(name).health)
	s.Logf("HEALTHY %s", name)
}

// prepareLoss waits until all servers are healthy, and then lets the operator begin one more change.
func (s *simulation) prepareLoss() {
	s.settle()
	s.work(0)
	for range s.random.IntN(3) {
		s.workload.operate(context.Background(), s.random)
	}
}

// putBack replaces the disks of a stopped server with a backup of both, or of one of them.
func (s *simulation) putBack(name string) {
	s.mu.Lock()
	i := s.random.IntN(len(s.backups[name]))
	backup := s.backups[name][i].after(faulty.LoseNothing())
	s.mu.Unlock()
	what := pick(s.random, "all", "all", "all", "data", "meta")
	s.Logf("RESTORE %s of %s to backup %d", what, name, i)
	switch what {
	case "data":
		backup.meta = s.stopped[name].meta
	case "meta":
		old := backup.meta
		backup = s.stopped[name]
		backup.meta = old
	}
	s.restored = true
	s.stopped[name] = backup
}

// anyOrigin returns a server, more often than not one that has held a replicated stream alone.
func (s *simulation) anyOrigin() string {
	candidates := []string{s.anyServer()}
	for _, a := range s.assignments() {
		if a.Replicated() && a.Origin() != "" {
			candidates = append(candidates, a.Origin(), a.Origin())
		}
	}
	return pick(s.random, candidates...)
}

// restore puts one server back to an earlier moment, while the others run.
func (s *simulation) restore() {
	s.prepareLoss()
	victim := s.anyOrigin()
	s.crashForGood(victim)
	s.putBack(victim)
	s.sleep(pick(s.random, 10*time.Millisecond, 3*time.Second))
	if s.random.IntN(2) == 0 {
		s.slowDown(s.anyServer())
	}
	s.start(victim)
	s.work(s.random.IntN(3))
	s.awaitHealth(victim)
	s.heal()
	s.settle()
}

// restoreBesideAStaleServer restores one server and restarts all. One has missed the latest messages, and those that
// have them are slow.
func (s *simulation) restoreBesideAStaleServer() {
	s.settle()
	_ = s.ask(s.anyServer(), func(m *meta.Cluster, ctx context.Context) error { // it may exist already
		_, err := m.Create(ctx, specOf("NEW", 3), "")
		return err
	})
	s.settle()
	victim := s.anyServer()
	stale := pick(s.random, s.except(victim)...)
	s.crash(faulty.LoseNothing(), stale)
	s.work(0)
	time.Sleep(2 * time.Second)
	s.crashForGood(victim)
	s.crash(faulty.LoseNothing(), s.names...)
	s.putBack(victim)
	for _, name := range s.except(victim, stale) {
		s.slowDown(name)
	}
	s.start(s.names...)
	s.work(0)
	s.awaitHealth(victim)
	s.heal()
	s.settle()
}

// wipe replaces a server's disks, beside another fault.
func (s *simulation) wipe() {
	s.prepareLoss()
	victim := s.anyServer()
	s.crashForGood(victim)
	s.Logf("WIPE %s", victim)
	s.stopped[victim] = newDisks()
	s.start(victim)
	s.outages()
	s.settle()
}

// replaceServers wipes a server, and stops the next one as soon as the first says that it is healthy.
func (s *simulation) replaceServers() {
	s.settle()
	first := s.anyServer()
	s.crashForGood(first)
	s.Logf("WIPE %s", first)
	s.stopped[first] = newDisks()
	s.slowDown(first)
	s.start(first)
	s.awaitHealth(first)
	s.crash(faulty.LoseNothing(), pick(s.random, s.except(first)...))
	s.await("a meta leader after the second server has stopped", time.Second, func() error {
		return s.ask(first, (*meta.Cluster).Barrier)
	})
	for _, a := range s.assignments() {
		if len(a.Members) >= 3 {
			s.await("a leader after the second server has stopped", time.Second, func() error { return s.serves(a) })
		}
	}
	s.heal()
	s.settle()
}

// ask makes a request to the meta group through a server.
func (s *simulation) ask(through string, request func(*meta.Cluster, context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return request(s.server(through).meta, ctx)
}

// removeServer removes a dead server from the cluster. An empty one takes its name once all streams have recovered.
func (s *simulation) removeServer() {
	s.settle()
	s.work(0)
	dead := s.anyServer()
	s.crashForGood(dead)
	s.Logf("REMOVE %s", dead)
	s.await("the removal", time.Second, func() error {
		err := s.ask(s.except(dead)[0], func(m *meta.Cluster, ctx context.Context) error {
			return m.RemoveServer(ctx, dead)
		})
		if errors.Is(err, meta.ErrUnknownServer) { // the answer to an earlier attempt was lost
			return nil
		}
		return err
	})
	for _, a := range s.assignments() {
		if !slices.Equal(a.Holders(), []string{dead}) {
			s.await("a leader without the removed server", time.Second, func() error { return s.serves(a) })
		}
	}
	s.stopped[dead] = newDisks()
	s.levels[dead] = slices.Max(slices.Collect(maps.Values(s.levels)))
	s.mu.Lock()
	s.backups[dead] = nil // they belong to the removed server
	s.mu.Unlock()
	s.heal()
	s.settle()
}

// damageReplicas stops all servers, and damages another message in each replica of one stream.
func (s *simulation) damageReplicas() {
	s.settle()
	replicated := slices.DeleteFunc(s.assignments(), func(a *meta.Assignment) bool { return len(a.Members) < 2 })
	if len(replicated) == 0 {
		return
	}
	a := pick(s.random, replicated...)
	bodies := slices.Sorted(maps.Values(s.history.acknowledged(a.ID)))
	s.random.Shuffle(len(bodies), func(i, j int) { bodies[i], bodies[j] = bodies[j], bodies[i] })
	s.stop(s.names...)
	for i, name := range a.Members[:min(len(a.Members), len(bodies))] {
		s.flip(name, s.stopped[name].data, bodies[i])
		s.flip(name, s.stopped[name].other, bodies[i])
	}
	s.heal()
	s.settle()
	for _, name := range a.Members { // reading repairs what loading has not
		s.await("the repair", time.Second, func() error {
			_, err := contents(s.server(name).controller.Copy(a.ID).Stream())
			return err
		})
	}
}

// flip damages a message in the segments of a stopped server.
func (s *simulation) flip(server string, disk *faulty.Disk, body string) {
	for _, name := range slices.Sorted(maps.Keys(disk.Files())) {
		if offset := bytes.Index(disk.Bytes(name), []byte(body)); offset >= 0 && strings.HasSuffix(name, ".segment") {
			s.Logf("FLIP %s on %s in %s", body, server, name)
			if err := disk.Flip(name, int64(offset+1), 3); err != nil {
				s.abort("flipping bits: %v", err)
			}
		}
	}
}

// rescue gives up a majority of a cluster that has settled, so nothing may be lost. The majority returns later.
func (s *simulation) rescue() {
	s.settle()
	s.rescued = true
	survivor := s.anyServer()
	s.crash(faulty.LoseNothing(), s.except(survivor)...)
	s.Logf("RESCUE on %s", survivor)
	s.await("the rescue", time.Second, func() error {
		return s.ask(survivor, func(m *meta.Cluster, ctx context.Context) error {
			if _, err := m.Rescue(ctx, true); err != nil {
				return err
			}
			return m.Barrier(ctx)
		})
	})
	s.work(s.random.IntN(4))
	s.sleep(time.Second)
	s.heal()
	s.settle()
}

// upgrade restarts servers one at a time with a program that knows a new format. The first one goes back unless it was
// also the last.
func (s *simulation) upgrade() {
	const next = meta.FormatLevel + 1
	old := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return s.levels[name] == next })
	for i, name := range old[:min(len(old), 1+s.random.IntN(2*len(s.names)))] {
		s.restartAt(name, next)
		if i == 0 && len(old) > 1 && s.random.IntN(2) == 0 {
			s.restartAt(name, meta.FormatLevel)
			return
		}
	}
}

func (s *simulation) restartAt(name string, level int) {
	s.stop(name)
	s.Logf("LEVEL %d on %s", level, name)
	s.levels[name] = level
	s.start(name)
	s.awaitHealth(name)
}
