package stantest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// cuttable is a network whose connections lose all messages while cut is set.
type cuttable struct {
	natsconn.Network
	cut atomic.Bool
}

func (n *cuttable) Connect(name string, h natsconn.Handler) (natsconn.Conn, error) {
	c, err := n.Network.Connect(name, natsconn.Handler{Drained: h.Drained, Handle: func(m *natsconn.Message) {
		if !n.cut.Load() {
			h.Handle(m)
		}
	}})
	return cuttableConn{c, n}, err
}

type cuttableConn struct {
	natsconn.Conn
	network *cuttable
}

func (c cuttableConn) Send(batch []natsconn.Outgoing) error {
	if c.network.cut.Load() {
		return nil
	}
	return c.Conn.Send(batch)
}

var incarnations atomic.Uint64

// newNode returns a node that is not started, on the broker of beside.
func newNode(t testing.TB, beside *fixture, o stanserver.ClusterOptions) *fixture {
	f := newFixture(t, "file", beside.broker)
	o.Incarnation = incarnations.Add(1)
	f.options.Cluster, f.options.Network = &o, &cuttable{Network: f.options.Network}
	return f
}

func (f *fixture) cut(cut bool) { f.options.Network.(*cuttable).cut.Store(cut) }

type nodes []*fixture

func startNodes(t testing.TB, configure func(*fixture)) nodes {
	all, beside := nodes{}, new(fixture)
	for _, id := range []string{"a", "b", "c"} {
		beside = newNode(t, beside, stanserver.ClusterOptions{NodeID: id, Peers: []string{"a", "b", "c"}})
		if configure != nil {
			configure(beside)
		}
		all = append(all, beside.start())
	}
	return all
}

func (all nodes) without(f *fixture) nodes {
	return slices.DeleteFunc(slices.Clone(all), func(other *fixture) bool { return other == f })
}

// leader waits until one of the nodes serves.
func (all nodes) leader() *fixture {
	all[0].Helper()
	var i int
	eventually(all[0], "a node leads", func() bool {
		i = slices.IndexFunc(all, func(f *fixture) bool { return f.server.Status().Ready })
		return i >= 0
	})
	return all[i]
}

func (all nodes) awaitMessages(channel string, n uint64) {
	all[0].Helper()
	for _, f := range all {
		eventually(f, "a node has all messages", func() bool { return f.channel(channel).LastSequence == n })
		equal(f, "messages", f.channel(channel).Messages, n)
	}
}

func (f *fixture) awaitStop() error {
	f.Helper()
	select {
	case err := <-f.stopped:
		return err
	case <-time.After(patience):
		f.Fatal("the server has not stopped")
		return nil
	}
}

// persist repeats a request until it succeeds. A busy machine can cause an election at any time.
func persist(t testing.TB, request func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		if err := request(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// publisher publishes with stan.go, and repeats what a change of leader has refused or left open.
type publisher struct {
	testing.TB
	stan.Conn
}

func newPublisher(t testing.TB, url string) publisher {
	nc, err := vnet.Connect(url, nats.Timeout(patience), nats.MaxReconnects(-1),
		nats.ReconnectWait(20*time.Millisecond))
	must(t, err)
	p, attempt := publisher{TB: t}, 0
	persist(t, func() (err error) {
		attempt++
		p.Conn, err = stan.Connect(clusterID, fmt.Sprint("publisher", attempt), stan.NatsConn(nc),
			stan.ConnectWait(5*time.Second), stan.PubAckWait(2*time.Second),
			stan.SetConnectionLostHandler(func(_ stan.Conn, err error) { t.Errorf("connection lost: %v", err) }))
		return err
	})
	t.Cleanup(func() {
		nc.Close()
		_ = p.Close() // ends its goroutines
	})
	return p
}

func (p publisher) publish(channel string, payloads ...string) {
	p.Helper()
	for _, payload := range payloads {
		persist(p, func() error { return p.Publish(channel, []byte(payload)) })
	}
}

func (p publisher) subscribe(channel string, options ...stan.SubscriptionOption) *receiver {
	r := &receiver{TB: p.TB, messages: make(chan *stan.Msg, 1<<14)}
	persist(p, func() (err error) {
		r.Subscription, err = p.Subscribe(channel, func(m *stan.Msg) { r.messages <- m },
			append([]stan.SubscriptionOption{stan.DeliverAllAvailable(), stan.AckWait(time.Second)}, options...)...)
		return err
	})
	return r
}

// await reads until it has seen the payloads, and returns the highest sequence. Messages may repeat, but no sequence
// may be missing or have two payloads.
func (r *receiver) await(seen map[uint64]string, payloads ...string) uint64 {
	r.Helper()
	for {
		var last uint64
		missing := slices.Clone(payloads)
		for seq, payload := range seen {
			last, missing = max(last, seq), slices.DeleteFunc(missing, func(p string) bool { return p == payload })
		}
		if len(missing) == 0 && last == uint64(len(seen)) {
			return last
		}
		m := r.next()
		if before, repeated := seen[m.Sequence]; repeated {
			equal(r, "payload of a repeated sequence", string(m.Data), before)
		}
		seen[m.Sequence] = string(m.Data)
	}
}

func TestClustering(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"spec 08 #88 three peers elect a leader": func(t *testing.T) {
			all := startNodes(t, nil)
			eventually(t, "one node leads and two follow", func() bool {
				var roles []string
				for _, f := range all {
					s := f.server.Status()
					equal(t, "status", fmt.Sprint(s.State, s.StoreType, s.NodeID), "CLUSTEREDRAFT_FILE"+f.options.Cluster.NodeID)
					roles = append(roles, s.Role)
				}
				slices.Sort(roles)
				return slices.Equal(roles, []string{"Follower", "Follower", "Leader"})
			})
		},
		"spec 08 #89 a node without peers joins a running cluster": func(t *testing.T) {
			lonely := newNode(t, new(fixture), stanserver.ClusterOptions{}).start()
			seed := newNode(t, new(fixture), stanserver.ClusterOptions{Bootstrap: true}).start()
			p := newPublisher(t, seed.broker.URL())
			p.publish("foo", "1", "2")
			joiner := newNode(t, seed, stanserver.ClusterOptions{}).start()
			nodes{joiner}.awaitMessages("foo", seed.channel("foo").LastSequence)
			wantError(t, lonely.awaitStop(), "failed to join Raft group test-cluster")
		},
		"spec 08 #90 sessions and subscriptions survive the loss of the leader": func(t *testing.T) {
			all := startNodes(t, nil)
			p, seen := newPublisher(t, all[0].broker.URL()), map[uint64]string{}
			s := p.subscribe("foo", stan.DurableName("d"))
			p.publish("foo", "1", "2")
			s.await(seen, "1", "2")
			old := all.leader()
			old.cut(true)
			p.publish("foo", "3")
			p.publish("new", "1")
			last := s.await(seen, "3")
			old.cut(false)
			eventually(t, "the old leader has caught up", func() bool {
				return old.channel("foo").LastSequence >= last && old.channel("new").Messages > 0
			})
		},
		"spec 08 #91 followers have the same channels": func(t *testing.T) {
			all := startNodes(t, func(f *fixture) { // over TCP, as with an external server
				f.options.Network = natsconn.External(f.broker.URL(), nats.Timeout(patience), vnet.NATS())
				f.options.Limits.PerChannel = map[string]limits.Channel{"brief": {MaxInactivity: time.Second}}
			})
			p, seen := newPublisher(t, all[0].broker.URL()), map[uint64]string{}
			s := p.subscribe("foo", stan.DurableName("d"))
			p.publish("brief", "1")
			p.publish("foo", "1", "2", "3")
			s.await(seen, "1", "2", "3")
			all.awaitMessages("foo", all.leader().channel("foo").LastSequence)
			for _, f := range all {
				eventually(t, "the inactive channel is gone", func() bool { return f.server.Status().Channels == 1 })
			}

			for _, f := range all {
				f.stop()
			}
			lost := all[0] // returns with an empty store
			all[0] = newNode(t, lost, *lost.options.Cluster)
			for _, f := range all {
				f.start()
			}
			p.publish("foo", "4")
			s.await(seen, "4")
			all.awaitMessages("foo", all.leader().channel("foo").LastSequence)
		},
		"spec 08 #92 without a majority nothing is acknowledged": func(t *testing.T) {
			all := startNodes(t, nil)
			p := newPublisher(t, all[0].broker.URL())
			p.publish("foo", "1")
			last := all.leader()
			for _, f := range all.without(last) {
				f.stop()
			}
			err := p.Publish("foo", nil)
			if !errors.Is(err, stan.ErrTimeout) && !strings.Contains(fmt.Sprint(err), "leader") {
				t.Fatalf("publish: %v", err)
			}
			r := last.nats()
			eventually(t, "nobody answers", func() bool {
				_, err := r.nc.Request(discoverSubject, nil, time.Second)
				return errors.Is(err, nats.ErrNoResponders)
			})
		},
		"spec 08 #93 nodes are added and removed on request": func(t *testing.T) {
			seed := newNode(t, new(fixture), stanserver.ClusterOptions{NodeID: "a", Bootstrap: true}).start()
			r := nodes{seed}.leader().nats()
			_, err := r.nc.Request("_STAN.raft.test-cluster.node.add", []byte("b"), patience)
			equal(t, "not enabled", err, nats.ErrNoResponders)
			seed.options.Cluster.AllowAddRemove = true
			seed.restart()
			ask := func(verb, id, want string) {
				persist(t, func() error {
					m, err := r.nc.Request("_STAN.raft.test-cluster.node."+verb, []byte(id), 5*time.Second)
					if err == nil && string(m.Data) != want {
						err = errors.New(string(m.Data))
					}
					return err
				})
			}
			p := newPublisher(t, seed.broker.URL())
			p.publish("foo", "1")
			ask("add", "", `-ERR adding node "": invalid node ID`)
			ask("remove", "unknown", "+OK")
			ask("remove", "a", `-ERR removing node "a": a cluster has 1 to 64 nodes`)
			joining := stanserver.ClusterOptions{NodeID: "b", Peers: []string{"a"}, AllowAddRemove: true}
			second := newNode(t, seed, joining)
			second.start()
			ask("add", "b", "+OK")
			nodes{second}.awaitMessages("foo", seed.channel("foo").LastSequence)
			ask("remove", "a", "+OK")
			must(t, seed.awaitStop())
			seed.stop()
			p.publish("foo", "2")
			p.subscribe("foo").await(map[uint64]string{}, "1", "2")
		},
		"spec 08 #94 a second seed stops": func(t *testing.T) {
			first := newNode(t, new(fixture), stanserver.ClusterOptions{NodeID: "b", Bootstrap: true}).start()
			newPublisher(t, first.broker.URL())
			second := newNode(t, first, stanserver.ClusterOptions{NodeID: "c", Bootstrap: true}).start()
			wantError(t, second.awaitStop(), "Server b was also started with -cluster_bootstrap")
		},
		"spec 08 #95 modes and stores that do not fit are refused": func(t *testing.T) {
			f := newFixture(t, "memory", nil)
			f.options.Cluster = &stanserver.ClusterOptions{Bootstrap: true}
			wantError(t, f.tryStart(), "stan: clustering mode not supported with MEMORY store type")
			f = newFixture(t, "file", nil).start()
			f.stop()
			f.options.Cluster, f.options.Partitioning = &stanserver.ClusterOptions{Bootstrap: true}, true
			wantError(t, f.tryStart(), "stan: channels partitioning in clustering mode is not supported")
			f.options.Partitioning = false
			wantError(t, f.tryStart(), "stan: cannot restart server in clustered mode if it was not previously clustered")
			f = newNode(t, f, stanserver.ClusterOptions{Bootstrap: true}).start()
			f.stop()
			f.options.Cluster = nil
			wantError(t, f.tryStart(), "stan: the store belongs to a node of a cluster, and cannot be used without clustering")
		},
		"imported data founds a cluster": func(t *testing.T) {
			seed, ctx := newNode(t, new(fixture), stanserver.ClusterOptions{Bootstrap: true}), t.Context()
			e, release, err := seed.openEngine(ctx)
			must(t, err)
			target := importer.ImportOptions{Store: "main", StoreType: monitoring.StoreFile}
			im, err := importer.NewImporter(ctx, e, target)
			must(t, err)
			must(t, errors.Join(im.BeginChannel(ctx, "foo"),
				im.AddMessage(ctx, importer.ImportedMessage{Sequence: 1, Timestamp: 1, Data: []byte("old")}),
				im.EndChannel(ctx, 0), im.Commit(ctx, importer.ImportedInfo{ClusterID: clusterID, Source: "test"}),
				release(context.Background())))
			p := newPublisher(t, seed.start().broker.URL())
			joiner := newNode(t, seed, stanserver.ClusterOptions{}).start()
			p.publish("foo", "new")
			p.subscribe("foo").await(map[uint64]string{}, "old", "new")
			nodes{joiner}.awaitMessages("foo", seed.channel("foo").LastSequence)
			seed.stop()
			e, release, err = seed.openEngine(ctx)
			must(t, err)
			source, used, err := importer.ImportedFrom(ctx, e, "main")
			must(t, errors.Join(err, release(ctx)))
			equal(t, "import is remembered", used && source == "test", true)
		},
	})
}
