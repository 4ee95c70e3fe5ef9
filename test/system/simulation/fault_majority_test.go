//go:build simulation

package simulation

import (
	"errors"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&finales, action{name: "lost majority", share: 0.25, applies: (*world).clustered, run: loseMajority})

// loseMajority destroys all servers but one. The operator rescues the cluster, and adds empty servers. Streams then owe
// the messages that the survivor's stores held: all of them, or the synced ones if it has lost power since.
func loseMajority(w *world, d dice) {
	var end func()
	var files, synced image
	var powerLosses int32
	var replicated []*stream
	strike := func(s *server) {
		p := s.running()
		if p == nil || p.killed.Load() || w.copies.isDamaged() || !w.wiping.Load() && !w.copies.risk() {
			return
		}
		end = w.fault("lost majority", "all but %s", s)
		w.stopping.Store(true)
		w.lostMajority.Store(true)
		killAll(w.without(s), faulty.LoseNothing())
		powerLosses = s.powerLosses.Load()
		files = p.disks.snapshot(faulty.LoseNothing())
		synced = p.disks.snapshot(faulty.LoseUnsynced())
		replicated = w.forfeitAllBut(s)
	}
	var survivor *server
	c, deadline := pick(d, logLine, catchUp, catchUp), time.Now().Add(faultPeriod)
	for end == nil && time.Now().Before(deadline) {
		survivor = w.atCue(d, c, time.Until(deadline), strike)
	}
	if end == nil {
		return
	}
	defer end()
	for _, s := range w.without(survivor) {
		s.awaitExit()
		image{}.writeTo(s.dir)
	}
	time.Sleep(20 * time.Second) // the other faults end
	if survivor.powerLosses.Load() != powerLosses {
		files = synced
	}
	for _, st := range replicated {
		st.salvage(files)
	}
	rescue := func() error {
		defer w.operation("rescue", "on %s", survivor)()
		metadata := w.acceptLosses(survivor)
		time.Sleep(time.Second)
		return errors.Join(metadata, w.acceptLosses(survivor))
	}
	if d.chance(0.5) {
		_ = rescue() // it is repeated below
	}
	for _, s := range w.without(survivor) {
		s.release()
	}
	w.await("the rescue", func() error {
		if err := retry(20*time.Second, w.healthy); err != nil {
			return errors.Join(err, rescue())
		}
		return nil
	})
}
