//go:build integration

package mesh

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

var (
	worldUsers = []string{"x", "y"}
	subjects   = []string{"a.a", "a.b", "b.a"}
	patterns   = append([]string{"a.*", "*.a", "b.>"}, subjects...)
	queues     = []string{"", "", "q", "r"}
)

// world is a random topology with one client per server and account.
type world struct {
	t       *testing.T
	random  *rand.Rand
	cluster *testcluster.Cluster
	clients []*worldClient
}

type worldClient struct {
	*nats.Conn
	server *member
	user   string
	subs   []*nats.Subscription
}

func pick[T any](w *world, from []T) T { return from[w.random.IntN(len(from))] }

func TestEachMessageArrivesOnceUnderFaults(t *testing.T) {
	vnet.Test(t, testEachMessageArrivesOnceUnderFaults)
}

func testEachMessageArrivesOnceUnderFaults(t *testing.T) {
	for seed := range uint64(testsize.Pick(3, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range testsize.Pick(4, 10) {
				w.disturb()
				w.settle()
				w.check()
			}
		})
	}
}

// newWorld starts two to four clusters. Each lists one earlier cluster, and learns of the others.
func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 23)), cluster: network(t, nil)}
	for i := range 2 + w.random.IntN(3) {
		var remotes []*member
		if i > 0 {
			remotes = append(remotes, pick(w, w.cluster.Servers))
		}
		startCluster(w.cluster, fmt.Sprint("G", i), 1+w.random.IntN(3), settings{Config: plain}, remotes...)
	}
	for _, s := range w.cluster.Servers {
		w.connect(s)
	}
	return w
}

func (w *world) connect(s *member) {
	w.clients = slices.DeleteFunc(w.clients, func(c *worldClient) bool { return c.server == s })
	for _, user := range worldUsers {
		w.clients = append(w.clients, &worldClient{Conn: s.Connect(as(user)), server: s, user: user})
	}
}

// disturb changes subscriptions while links are cut or stalled, and servers restart or reload. It heals all links.
func (w *world) disturb() {
	var broken []*vnet.Link
	for range 40 {
		c, s := pick(w, w.clients), pick(w, w.cluster.Servers)
		switch n := w.random.IntN(40); {
		case n < 24:
			sub, err := c.QueueSubscribeSync(pick(w, patterns), pick(w, queues))
			if err != nil {
				w.t.Fatal(err)
			}
			c.subs = append(c.subs, sub)
			natsgo.Flush(w.t, c.Conn)
		case n < 32 && len(c.subs) > 0:
			_ = c.subs[0].Unsubscribe() // a failure shows as a surplus member
			c.subs = c.subs[1:]
		case n < 36:
			l := w.cluster.Link(s, c.server)
			pick(w, []func(){l.Cut, l.Cut, l.Stall})()
			broken = append(broken, l)
		case n < 38:
			s.Settings.Config += "debug: " + pick(w, []string{"true", "false"}) + "\n"
			s.Reload()
		case n < 39:
			for _, l := range broken { // a stalled link would delay the shutdown
				l.Heal()
			}
			s.Stop()
			s.Start()
			w.connect(s)
		}
	}
	for _, l := range broken {
		l.Heal()
	}
}

// settle waits until new interest of every client reaches every other one, which shows that their earlier changes
// have. The first pass may still overtake the initial interest of a new connection.
func (w *world) settle() {
	for range 2 {
		w.cluster.AwaitSuperCluster()
		w.exchange(w.markers(), true)
	}
}

// markers subscribes each client to a new subject. Each is a queue group of its own, because a plain subscriber can get
// a message that another one's interest has drawn across a gateway.
func (w *world) markers() (subs []*nats.Subscription) {
	name := strings.ReplaceAll(nats.NewInbox(), ".", "")
	for i, c := range w.clients {
		sub, err := c.QueueSubscribeSync(name, fmt.Sprint("client", i))
		if err != nil {
			w.t.Fatal(err)
		}
		natsgo.Flush(w.t, c.Conn)
		subs = append(subs, sub)
	}
	return subs
}

// exchange publishes a marker from every client, again and again if repeat is set, until the clients of the same
// account have received it.
func (w *world) exchange(markers []*nats.Subscription, repeat bool) {
	missing := make(map[[2]int]bool) // sender and receiver
	for i, from := range w.clients {
		for j, to := range w.clients {
			if from.user == to.user {
				missing[[2]int{i, j}] = true
			}
		}
	}
	sent := make(map[int]bool)
	poll.Until(w.t, func() error {
		for way := range missing {
			if i := way[0]; !sent[i] {
				sent[i] = true
				natsgo.Publish(w.t, w.clients[i].Conn, markers[0].Subject, string(rune(i)))
			}
		}
		if repeat {
			clear(sent)
		}
		for j, sub := range markers {
			for _, m := range drain(sub) {
				delete(missing, [2]int{int(m.Data[0]), j})
			}
		}
		for way := range missing {
			from, to := w.clients[way[0]], w.clients[way[1]]
			return fmt.Errorf("no marker of %s from %s to %s", from.user, from.server.Name, to.server.Name)
		}
		return nil
	})
}

func drain(sub *nats.Subscription) (all []*nats.Msg) {
	for n, _, _ := sub.Pending(); n > 0; n-- {
		if m, err := sub.NextMsg(testcluster.Patience); err == nil {
			all = append(all, m)
		}
	}
	return all
}

// check publishes on every subject from every client, and compares the deliveries with the subscriptions.
func (w *world) check() {
	markers := w.markers()
	w.exchange(w.markers(), true) // confirms the interest in the first markers
	want, got := make(map[string]int), make(map[string]int)
	receiver := func(c *worldClient, i int) string {
		if queue := c.subs[i].Queue; queue != "" {
			return "group " + queue
		}
		return fmt.Sprintf("subscriber %d on %s", i, c.server.Name)
	}
	localMember := make(map[string]string) // the cluster that must serve a group's copy
	for _, from := range w.clients {
		for _, name := range subjects {
			payload := fmt.Sprintf("%s of %s from %s", name, from.user, from.server.Name)
			natsgo.Publish(w.t, from.Conn, name, payload)
			for _, to := range w.clients {
				for i, sub := range to.subs {
					if key := payload + " for " + receiver(to, i); to.user == from.user && subject.Matches(sub.Subject, name) {
						if want[key] = 1; to.server.GatewayName == from.server.GatewayName && from.server.GatewayName != "" {
							localMember[key] = from.server.GatewayName
						}
					}
				}
			}
		}
	}
	w.exchange(markers, false) // they follow the messages
	for _, to := range w.clients {
		for i, sub := range to.subs {
			for _, m := range drain(sub) {
				key := string(m.Data) + " for " + receiver(to, i)
				if got[key]++; localMember[key] != "" && localMember[key] != to.server.GatewayName {
					w.t.Errorf("%s went to %s, although its own cluster has a member", key, to.server.Name)
				}
			}
		}
	}
	all := maps.Clone(want)
	maps.Copy(all, got)
	for key := range all {
		if got[key] != want[key] {
			w.t.Errorf("%s: %d copies, want %d", key, got[key], want[key])
		}
	}
	if w.t.Failed() {
		w.t.FailNow()
	}
}
