//go:build simulation

package simulation

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// These take no part in the work, and must not notice the trouble of those that do.
var _ = register(&features,
	feature{name: "idle clients", share: 1, start: startIdleClients},
	feature{name: "unrelated stream", share: 1, needs: []string{"database"}, start: startUnrelatedStream},
)

// pongLimit is how long a PING may wait. A client's link has no latency, and work takes no virtual time, so a server
// that needs so long is waiting for something.
const pongLimit = 50 * time.Millisecond

// idleClient only sends PINGs to one server.
type idleClient struct {
	server  *server
	process *process // to which conn leads
	conn    *nats.Conn
}

func startIdleClients(w *world, _ dice) {
	for _, s := range w.servers {
		c := &idleClient{server: s}
		w.repeat("idle client of "+s.name, poll, 5*poll, c.ping)
	}
}

func (c *idleClient) ping(dice) {
	s, p := c.server, c.server.running()
	if p == nil || !p.serves() {
		return
	}
	if p != c.process {
		c.connect(p)
		return
	}
	if err := c.conn.FlushTimeout(pongLimit); err != nil && p.serves() {
		s.w.violate(stalled, "an idle client of %s gets no PONG: %v", s, err)
	}
}

// connect may fail after a fault, because a server greets no client until it has the cluster's deployed transforms.
func (c *idleClient) connect(p *process) {
	s := c.server
	conn, err := s.connectOnce("app")
	if err != nil && !s.w.disturbed.Load() {
		s.w.violate(stalled, "an idle client cannot connect to %s: %v", s, err)
	}
	if err != nil {
		return
	}
	if c.conn != nil {
		c.conn.Close()
	}
	c.process = p
	c.conn = conn
}

// serves reports whether a process has started, and has no reason to end.
func (p *process) serves() bool {
	return p.ready.Load() && !p.killed.Load() && !p.stopping.Load() && !p.mayExit.Load()
}

// startUnrelatedStream adds a stream that must keep its leader and acknowledge every publish, while the database fails
// and the operator changes other streams. That ends with the first other fault, and with a move of its store.
func startUnrelatedStream(w *world, d dice) {
	st, js := w.addFixedStream(listening("UNRELATED")), w.connect(d)
	var first string
	w.await("the leader of "+st.name, func() (err error) {
		first, err = st.leader()
		return errors.Join(err, st.publish(js, st.newMessage(d)))
	})
	untouched := func() bool { return !w.disturbed.Load() && !w.storesMoved.Load() }
	w.repeat("publisher "+st.name, poll, 5*poll, func(d dice) {
		if !untouched() {
			return
		}
		publishing := st.publish(js, st.newMessage(d))
		leader, err := st.leader()
		err = errors.Join(publishing, err)
		if untouched() && (err != nil || leader != first) {
			w.violate(stalled, "%s is untouched, but its leader was %q and is %q: %v", st.name, first, leader, err)
		}
	})
	w.finally("a replay of "+st.name, st.unlessForfeited(func() error { return st.replay(js) }))
}

// leader returns the name of the stream's leader, and since when it leads.
func (st *stream) leader() (string, error) {
	var info struct{ Cluster jetstream.ClusterInfo }
	err := st.w.request("STREAM.INFO."+st.name, "", &info)
	if since := info.Cluster.LeaderSince; since != nil {
		return info.Cluster.Leader + " since " + since.Format(time.TimeOnly), err
	}
	return info.Cluster.Leader, err
}
