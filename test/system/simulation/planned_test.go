//go:build simulation

package simulation

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	changePeriod = 12 * time.Second
	// storeLimit is how long a confirmed message may take to be stored once the changes have ended.
	storeLimit = 10 * time.Second
)

// plannedChanges run one after another in each cluster.
var plannedChanges = []action{
	{name: "step down", share: 0.9, applies: (*world).clustered, run: stepDown},
	{name: "scale", share: 0.6, applies: (*world).clustered, run: scale},
	{name: "replace peer", share: 0.5, applies: hasSpareServers, run: replacePeer},
	{name: "move store", share: 0.2, applies: hasFastDisks, run: moveStore},
	{name: "reload", share: 0.2, run: reload},
	{name: "shutdown", share: 0.9, applies: hasNoLeafCluster, run: restartBy("shutdown", syscall.SIGTERM)},
	{name: "lame duck", share: 0.4, applies: hasNoLeafCluster, run: restartBy("lame duck", syscall.SIGUSR2)},
}

// simulatePlannedChanges runs a seed without faults. The first violation ends the process.
func simulatePlannedChanges(t *testing.T, network *vnet.Network, seed uint64) {
	worlds, began := newSites(seed), time.Now()
	for _, w := range worlds {
		w.began = began
		w.start(t, network)
	}
	var all []*receipts
	for _, w := range worlds {
		all = append(all, w.addFlushedStreams()...)
	}
	if leaf := worlds[0].site.leaf; leaf != nil {
		leaf.linkToHub()
		leaf.awaitConnections()
	}
	var plain []plainPublishes
	for _, r := range all {
		r.startPublishers(worlds)
		plain = append(plain, r)
	}
	for _, w := range worlds {
		w.startOperator()
	}
	time.Sleep(changePeriod)
	for _, w := range worlds {
		w.stopping.Store(true)
	}
	for _, w := range worlds {
		w.workers.Wait()
	}
	judgeReceipts(worlds, plain, storeLimit)
}

// addFlushedStreams creates a replicated stream, and one with a single replica. That has no leader while its server
// restarts, so the other servers queue its messages.
func (w *world) addFlushedStreams() []*receipts {
	d, prefix := w.dice("streams"), strings.ToUpper(w.site.name)
	replicated := w.addStream(d, jetstream.StreamConfig{Name: prefix + "MAIN"})
	w.site.shared = replicated
	if !w.clustered() {
		return []*receipts{newReceipts(replicated)}
	}
	single := w.addStream(d, jetstream.StreamConfig{Name: prefix + "SINGLE", Replicas: 1})
	return []*receipts{newReceipts(replicated), newReceipts(single)}
}

func (w *world) startOperator() {
	chosen := w.choose(plannedChanges)
	if len(chosen) == 0 {
		return
	}
	w.repeat("operator", 2*poll, time.Second, func(d dice) { pick(d, chosen...).run(w, d) })
}

// hasNoLeafCluster is needed because what is published while a leaf node connection is down gets lost without a count.
func hasNoLeafCluster(w *world) bool { return w.site.leaf == nil }

// restartBy returns a change that stops a server with a signal, and waits until it is back.
func restartBy(name string, signal os.Signal) func(*world, dice) {
	return func(w *world, d dice) {
		if slices.ContainsFunc(w.streams, (*stream).mayLoseUncounted) {
			return
		}
		s := pick(d, w.servers...)
		if servers := w.copies.of(pick(d, w.streams...)).servers; len(servers) > 0 && d.chance(0.7) {
			s = w.servers[slices.IndexFunc(w.servers, func(s *server) bool { return s.name == servers[0] })]
		}
		defer w.operation(name, "%s", s)()
		s.restarting.Store(true)
		defer s.restarting.Store(false)
		s.hold(func(p *process) { p.signal(signal) })
		s.awaitExit()
		d.sleep(poll, 2*time.Second)
		s.release()
		w.awaitConnections()
		for _, st := range w.streams {
			w.await(st.name+" to settle", st.settled)
		}
	}
}

// mayLoseUncounted reports whether the stop of a server is among the manual's exceptions. A stream with two replicas
// would lose its majority. One with a single replica would stop, unnoticed by the hub.
func (st *stream) mayLoseUncounted() bool {
	site, replicas := st.w.site, st.config.Load().Replicas
	return replicas == 2 || replicas == 1 && st == site.shared && site.hub != nil
}
