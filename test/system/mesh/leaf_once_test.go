//go:build integration

package mesh

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// TestEverythingHappensOnce builds random trees of servers, clusters and super-clusters with mappings, imports, queue
// groups and internal services. It publishes everywhere, and compares the copies with those of a model.
func TestEverythingHappensOnce(t *testing.T) { vnet.Test(t, testEverythingHappensOnce) }

func testEverythingHappensOnce(t *testing.T) {
	for seed := range uint64(testsize.Pick(testsize.PickExtended(t, 20, 200), 3000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 34))
			w := newOnceWorld(t, randomSystems(r))
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("%v\nto repeat: go test -tags integration ./test/system/mesh "+
						"-run 'TestEverythingHappensOnce//^seed_%d$'",
						w.systems, seed)
				}
			})
			w.start(r, func(s *system, _ *onceServer) string { return s.accounts(s.mappingsBlock()) })
			w.exchange() // once these have crossed a connection, later interest follows its initial interest
			w.subscribe(r)
			w.exchange()
			w.check(w.publish())
		})
	}
}

// onceServer is a running server of a system, with a client for each account.
type onceServer struct {
	*member
	address string // for leaf nodes
	cluster int
	clients map[string]*nats.Conn
}

// arrival is a message at the receiver with a key.
type arrival struct{ key, message string }

type onceWorld struct {
	t       *testing.T
	systems []*system
	hosts   map[*system][]*onceServer
	rounds  int

	mu  sync.Mutex
	got map[arrival][]string // the subject of each copy
}

func newOnceWorld(t *testing.T, systems []*system) *onceWorld {
	return &onceWorld{t: t, systems: systems, hosts: map[*system][]*onceServer{}, got: map[arrival][]string{}}
}

// payloadOf returns the message that a client of h publishes on a subject.
func payloadOf(h *onceServer, name string) []byte {
	return fmt.Appendf(nil, "%s from %s", name, h.Name)
}

func (w *onceWorld) record(key, name string, message []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := arrival{key, string(message)}
	w.got[a] = append(w.got[a], name)
}

func (w *onceWorld) copies(a arrival) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.got[a])
}

// start starts the servers. config returns the accounts of one, and any further options.
func (w *onceWorld) start(r *rand.Rand, config func(*system, *onceServer) string) {
	c := network(w.t, nil)
	for _, s := range w.systems {
		w.hosts[s] = reserveSystem(c, s)
		var hubs []*onceServer
		if s.parent != nil { // a leaf cluster connects to one cluster of a super-cluster
			cluster := r.IntN(len(s.parent.clusters))
			elsewhere := func(h *onceServer) bool { return h.cluster != cluster }
			hubs = slices.DeleteFunc(slices.Clone(w.hosts[s.parent]), elsewhere)
		}
		for _, h := range w.hosts[s] {
			var remotes []string
			if hubs != nil {
				remotes = append(remotes, remote("A:p@"+oneOf(r, hubs...).address, "account: A, compression: off"))
			}
			if hubs != nil && s.linkServices {
				remotes = append(remotes, remote("B:p@"+oneOf(r, hubs...).address, "account: B, compression: off"))
			}
			h.Settings.Config = "system_account: SYS, authorization { timeout: \"1h\" }\n" + config(s, h) +
				leafBlock(h.address, "", remotes...)
			h.Start()
		}
		for _, h := range w.hosts[s] {
			h.clients = map[string]*nats.Conn{linked: h.Connect(as(linked)), services: h.Connect(as(services))}
		}
	}
}

// reserveSystem returns the servers of a system. Each has routes and gateways to those before it.
func reserveSystem(c *testcluster.Cluster, s *system) (hosts []*onceServer) {
	for i, size := range s.clusters {
		name := fmt.Sprint(s.name, "-", i)
		var members []*member
		if len(s.clusters) > 1 {
			members = c.ReserveCluster(name, size, settings{})
		}
		var routes []string
		for n := range size {
			if len(members) == n {
				members = append(members, c.Reserve())
				members[n].Settings.Standalone = size == 1
			}
			m := members[n]
			m.Settings.Cluster, m.Settings.Routes = "pool_size: 1, name: "+name, slices.Clone(routes)
			if i > 0 {
				m.Settings.Gateways = []string{testcluster.Remote(hosts[0].member)}
			}
			routes = append(routes, m.RouteURL())
			hosts = append(hosts, &onceServer{member: m, address: m.ReserveLeafAddr(), cluster: i})
		}
	}
	return hosts
}

// exchange subscribes every client to a new subject, and waits until it hears from every client that can reach it.
// Earlier interest and messages have then crossed every connection. Each client is a queue group of its own, because a
// plain subscriber can get a message that another one's interest has drawn across a gateway.
func (w *onceWorld) exchange() {
	w.rounds++
	name := fmt.Sprint("round-", w.rounds)
	missing := map[arrival]*nats.Conn{} // with the sender
	for s, hosts := range w.hosts {
		for _, to := range hosts {
			for account, nc := range to.clients {
				key := name + account + to.Name
				must(nc.QueueSubscribe(name, key, func(m *nats.Msg) { w.record(key, name, m.Data) }))(w.t)
				for other, senders := range w.hosts {
					for _, from := range senders {
						if account == linked || other == s || s.linkServices {
							missing[arrival{key, from.Name}] = from.clients[account]
						}
					}
				}
			}
		}
	}
	poll.Until(w.t, func() (err error) {
		sent := map[*nats.Conn]bool{}
		for a, from := range missing {
			if w.copies(a) > 0 {
				delete(missing, a)
			} else if !sent[from] {
				sent[from] = true
				natsgo.Publish(w.t, from, name, a.message)
				err = fmt.Errorf("%v is missing", a)
			}
		}
		return err
	})
}

func (w *onceWorld) subscribe(random *rand.Rand) {
	for _, s := range w.systems {
		hosts := w.hosts[s]
		for _, r := range s.receivers {
			h := hosts[r.server]
			if r.stream {
				w.store(h, r)
				continue
			}
			if r.internal {
				w.serve(h, r)
				continue
			}
			record := func(m *nats.Msg) { w.record(r.key(), m.Subject, m.Data) }
			must(h.clients[r.account].QueueSubscribe(r.pattern, r.queue, record))(w.t)
		}
		for _, h := range hosts {
			if random.IntN(4) == 0 { // an observer attracts messages that nobody else on its server wants
				must(h.clients[oneOf(random, linked, services)].Subscribe(">", func(*nats.Msg) {}))(w.t)
			}
			must(h.clients[linked].Subscribe("reply-"+h.Name+".>", func(m *nats.Msg) {
				if len(m.Data) > 0 { // otherwise it says that there are no responders
					_, request, _ := strings.Cut(m.Subject, ".")
					w.record(responses, m.Subject, payloadOf(h, request))
				}
			}))(w.t)
		}
	}
}

// serve starts a service inside a server.
func (w *onceWorld) serve(h *onceServer, r *receiver) {
	var service *broker.Service
	service = must(h.Node().Broker().NewService(broker.ServiceOptions{Name: r.name, Handle: func(m *broker.Message) {
		w.record(r.key(), string(m.Subject), m.Body())
		if len(m.Reply) > 0 {
			_ = service.Publish(m.Account, string(m.Reply), "", nil, m.Body()) // a failure shows as a missing response
		}
	}}))(w.t)
	if err := service.Subscribe(r.account, r.pattern, r.queue); err != nil {
		w.t.Fatal(err)
	}
}

// store creates a stream, and records what that stores.
func (w *onceWorld) store(h *onceServer, r *receiver) {
	stream := createStream(w.t, h.clients[r.account], "S", r.pattern)
	consumer := must(stream.OrderedConsumer(w.t.Context(), jetstream.OrderedConsumerConfig{}))(w.t)
	reading := must(consumer.Consume(func(m jetstream.Msg) { w.record(r.key(), m.Subject(), m.Data()) }))(w.t)
	w.t.Cleanup(reading.Stop)
}

// createStream creates a stream in memory as soon as JetStream is ready.
func createStream(t *testing.T, nc *nats.Conn, name string, subjects ...string) (stream jetstream.Stream) {
	js := must(jetstream.New(nc, jetstream.WithDefaultTimeout(testcluster.Patience)))(t)
	config := jetstream.StreamConfig{Name: name, Subjects: subjects, Storage: jetstream.MemoryStorage}
	poll.Until(t, func() (err error) {
		stream, err = js.CreateStream(t.Context(), config)
		return err
	})
	return stream
}

// publish sends a request on every subject from every server, and a message on each stream export.
func (w *onceWorld) publish() map[arrival]bounds {
	want := map[arrival]bounds{}
	for s, hosts := range w.hosts {
		for _, h := range hosts {
			send := func(nc *nats.Conn, account, name, reply string) {
				message := string(payloadOf(h, name))
				if err := nc.PublishMsg(&nats.Msg{Subject: name, Reply: reply, Data: []byte(message)}); err != nil {
					w.t.Fatal(err)
				}
				for key, copies := range expect(w.systems, s, account, name) {
					if key != responses || reply != "" {
						want[arrival{key, message}] = copies
					}
				}
			}
			for _, name := range onceSubjects {
				send(h.clients[linked], linked, name, "reply-"+h.Name+"."+name)
			}
			if s.stream != "" {
				nc := h.Connect(as(streams))
				send(nc, streams, "c.0", "")
				send(nc, streams, "c.1", "")
			}
		}
	}
	return want
}

func (w *onceWorld) check(want map[arrival]bounds) {
	poll.Until(w.t, func() error {
		for a, copies := range want {
			if n := w.copies(a); n < copies.least {
				return fmt.Errorf("%s has %d copies of %q, want %d", a.key, n, a.message, copies.least)
			}
		}
		return nil
	})
	w.exchange() // surplus copies arrive meanwhile
	for _, hosts := range w.hosts {
		for _, h := range hosts {
			if h.Log.Count(duplicateWarning) > 0 {
				w.t.Errorf("%s has warned of duplicates in a tree", h.Name)
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for a, copies := range w.got {
		if n := len(copies); n > want[a].most && !strings.HasPrefix(a.key, "round-") {
			w.t.Errorf("%s has %d copies of %q, want %d", a.key, n, a.message, want[a].most)
		}
	}
}
