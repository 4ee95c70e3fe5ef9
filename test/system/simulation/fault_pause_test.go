//go:build simulation

package simulation

import (
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&faults, action{name: "pause", share: 0.4, applies: (*world).clustered, run: pause})

// pause keeps a server from its peers for longer than an election. Goroutines cannot be stopped, so it stalls the
// durable writes of streams and the routes. A leader resigns only after its writes, and the routes resume first: like a
// process that wakes, it reads the messages that have waited while it still listens.
func pause(w *world, d dice) {
	s := w.serverToPause(d)
	if slices.ContainsFunc(w.servers, func(s *server) bool { return s.pauses.Load() > 0 }) {
		return // the others must be able to elect a leader
	}
	defer w.fault("pause", "%s", s)()
	s.pauses.Add(1)
	defer s.pauses.Add(-1)
	time.Sleep(4 * poll) // a write begins
	for _, other := range w.without(s) {
		w.network.Link(s.name, other.name).Stall()
	}
	d.sleep(3*time.Second, pick(d, 4*time.Second, 4*time.Second, 9*time.Second))
	for _, other := range w.without(s) {
		w.network.Link(s.name, other.name).Heal()
	}
	d.sleep(poll/10, 5*poll)
}

// serverToPause prefers the leader of the stream whose refusals are judged.
func (w *world) serverToPause(d dice) *server {
	var info struct{ Cluster jetstream.ClusterInfo }
	_ = w.request("STREAM.INFO."+refusalStream, "", &info) // without it, any server will do
	for _, s := range w.servers {
		if s.name == info.Cluster.Leader {
			return s
		}
	}
	return pick(d, w.servers...)
}

func (s *server) awaitEndOfPause() {
	for s.pauses.Load() > 0 {
		time.Sleep(poll / 10)
	}
}
