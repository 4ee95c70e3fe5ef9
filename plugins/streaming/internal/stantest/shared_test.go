package stantest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

// startStandby starts a member of a fault-tolerant group that has the store of first, if that is not nil.
func startStandby(t testing.TB, driver string, first *fixture, group string) *fixture {
	var f *fixture
	if first == nil {
		f = newFixture(t, driver, nil)
	} else {
		f = newFixture(t, "memory", first.broker)
		f.driver, f.settings, f.options.StoreType = driver, first.settings, first.options.StoreType
	}
	f.options.FTGroup = group
	return f.start()
}

func (f *fixture) awaitActive() {
	f.Helper()
	eventually(f, "the server is active", func() bool { return f.server.Status().State == monitoring.FTActive })
}

// concurrently runs subtests that mostly wait all at once.
func concurrently(t *testing.T, tests map[string]func(*testing.T)) {
	t.Parallel()
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

func TestFaultTolerance(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"spec 08 #96 one server is active until it stops": func(t *testing.T) {
			first := startStandby(t, "file", nil, "g")
			first.awaitActive()
			second := startStandby(t, "file", first, "g")
			sc := first.stan("me")
			s := subscribe(t, sc, "foo", "", stan.DurableName("d"))
			must(t, sc.Publish("foo", nil))
			status := second.server.Status()
			equal(t, "standby", status.State == monitoring.FTStandby && status.ClusterID == "" && status.Channels == 0, true)
			first.stop()
			second.awaitActive()
			must(t, sc.Publish("foo", nil))
			s.expect(1, 2)
		},
		"a locked directory keeps a server that hears nothing on standby": func(t *testing.T) {
			first := startStandby(t, "file", nil, "g")
			first.awaitActive()
			second := startStandby(t, "file", first, "deaf")
			time.Sleep(2 * time.Second)
			equal(t, "state", second.server.Status().State, monitoring.FTStandby)
			first.raw("me").publish("foo", 1)
		},
		"spec 08 #98 the memory store is refused": func(t *testing.T) {
			f := newFixture(t, "memory", nil)
			f.options.FTGroup = "g"
			wantError(t, f.tryStart(), "ft: only FILE or SQL stores supported in FT mode")
		},
	})
}

func partition(t testing.TB, beside *fixture, patterns ...string) *fixture {
	f := newFixture(t, "memory", beside.broker)
	f.options.Partitioning, f.options.Limits.PerChannel = true, make(map[string]limits.Channel)
	for _, pattern := range patterns {
		f.options.Limits.PerChannel[pattern] = limits.Channel{}
	}
	return f
}

func TestPartitioning(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"spec 08 #99 one connection uses the channels of two servers": func(t *testing.T) {
			a := partition(t, new(fixture), "a.>", "a.x").start()
			b := partition(t, a, "b").start()
			sc := a.stan("me")
			for _, name := range []string{"a.x", "b"} {
				s := subscribe(t, sc, name, "")
				must(t, sc.Publish(name, nil))
				s.expect(1)
				must(t, s.Unsubscribe())
			}
			equal(t, "messages", [2]uint64{a.server.Status().Messages, b.server.Status().Messages}, [2]uint64{1, 1})
			equal(t, "channels", a.server.Status().Channels+b.server.Status().Channels, 2)
		},
		"spec 08 #100 overlapping lists are refused and other channels ignored": func(t *testing.T) {
			a := partition(t, new(fixture), "a.b").start()
			b := partition(t, a, "a.*")
			err := b.tryStart()
			if err == nil { // the objection has taken over a second
				b.stop()
				err = b.tryStart()
			}
			wantError(t, err, `channel "a.*" causes conflict with channels on server "`+a.server.Status().ServerID+`"`)
			wantError(t, partition(t, a).tryStart(), "stan: no configured channel")
			r := a.raw("me")
			replies := r.listen()
			r.send(subSubject, replies.Subject,
				&subRequest{ClientID: "me", Subject: "other", Inbox: "in", MaxInFlight: 1, AckWaitInSecs: 1})
			r.send(pubPrefix+"a.b", replies.Subject, r.pubMsg("other", ""))
			equal(t, "publish", r.errorOf(pubPrefix+"a.b", r.pubMsg("a.b", "")), "")
			equal(t, "replies", waiting(replies), 0)
		},
	})
}

// splitNetwork is the network of a standby that a split has cut off from the active server. The standby's first
// connection still receives the last heartbeat from before the split.
type splitNetwork struct {
	natsconn.Network
	lastHeartbeat []byte
	delivered     sync.Once
}

func (n *splitNetwork) Connect(name string, h natsconn.Handler) (natsconn.Conn, error) {
	n.delivered.Do(func() { h.Handle(&natsconn.Message{Data: n.lastHeartbeat}) })
	return n.Network.Connect(name, h)
}

func TestServerThatHasLostItsDatabaseAcknowledgesNothingMore(t *testing.T) {
	t.Parallel()
	first := startStandby(t, "postgres", nil, "g")
	first.awaitActive()
	r := first.raw("me")
	r.publish("foo", 1)
	heartbeats, err := r.nc.SubscribeSync("_STAN.ft." + clusterID + ".g")
	must(t, err)
	heartbeat, err := heartbeats.NextMsg(patience)
	must(t, err)
	second := newFixture(t, "memory", nil)
	second.options.Network = &splitNetwork{Network: second.options.Network, lastHeartbeat: heartbeat.Data}
	second.driver, second.settings, second.options.StoreType = "postgres", first.settings, monitoring.StoreSQL
	second.options.FTGroup = "g"
	second.start().awaitActive()
	replies := r.listen()
	r.send(pubPrefix+"foo", replies.Subject, r.pubMsg("foo", "lost"))
	select {
	case err := <-first.stopped:
		equal(t, err.Error(), strings.HasPrefix(err.Error(), "lost store lock, aborting"), true)
	case <-time.After(patience):
		t.Fatal("the first server has not stopped")
	}
	must(t, r.nc.Flush())
	if waiting(replies) > 0 {
		m, err := replies.NextMsg(patience)
		must(t, err)
		equal(t, "refused", strings.Contains(string(m.Data), "store"), true)
	}
	_ = first.server.Shutdown(t.Context()) // it cannot write any more
	equal(t, "messages", second.channel("foo").Messages, 1)
}
