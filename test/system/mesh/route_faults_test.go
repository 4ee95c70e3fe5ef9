//go:build integration

package mesh

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestStalledPeerIsCutOffWhileOthersGoOn(t *testing.T) {
	vnet.Test(t, testStalledPeerIsCutOffWhileOthersGoOn)
}

func testStalledPeerIsCutOffWhileOthersGoOn(t *testing.T) {
	for reason, config := range map[string]string{
		"Pending Bytes":  `write_deadline: "1h"`,
		"Write Deadline": `write_deadline: "300ms"`,
	} {
		t.Run(reason, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Servers: 3, Cluster: config})
			a, b, stalled := c.Servers[0], c.Servers[1], c.Servers[2]
			do(client(t, stalled), "SUB big 1\r\n")
			a.AwaitInterest("$G", "big", 1)
			c.Link(a, stalled).Stall()
			publisher, message := client(t, a), wire.Pub("big", strings.Repeat("x", 1<<20))
			flood := func(megabytes int) {
				for range megabytes {
					do(publisher, message)
				}
			}
			flood(24)
			if reason == "Pending Bytes" {
				expectOrderedFlood(t, a, b, 1000, 10)
				if n := a.Node().Broker().Overview().Stalls; n > 0 {
					t.Errorf("publishers were stalled %d times", n)
				}
				flood(128)
			}
			a.Log.Await("Router connection closed: Slow Consumer (" + reason + ") - Remote: n3")
			if a.Router().Totals().SlowConsumers == 0 {
				t.Error("no slow consumer was counted")
			}
			c.Link(a, stalled).Cut() // discards the backlog
			c.Link(a, stalled).Heal()
			c.AwaitMesh()
			a.AwaitInterest("$G", "big", 1)
		})
	}
}

// modelMember is a server of the random test, with the subscriptions that it should have.
type modelMember struct {
	*testcluster.Server
	clients map[string]*wire.Conn // by account
	subs    map[int]interest      // by sid
	denies  bool                  // its permissions do not import "c"
	knowsC  bool                  // the account C is configured
}

type interest struct{ account, subject, queue string }

func (m *modelMember) configure(r *rand.Rand) {
	m.denies, m.knowsC = r.IntN(3) == 0, r.IntN(3) > 0
	accounts := "A { users: [{user: A, password: p}] }, B { users: [{user: B, password: p}] }"
	if m.knowsC {
		accounts += ", C { users: [{user: C, password: p}] }"
	} else {
		m.disconnect("C")
	}
	m.Settings.Config = "accounts {" + accounts + "}"
	m.Settings.Cluster = fmt.Sprintf("pool_size: %d, compression: %s\n",
		[]int{3, 3, 3, 2, -1}[r.IntN(5)], []string{"accept", "accept", "s2_fast", "off"}[r.IntN(4)])
	if m.denies {
		m.Settings.Cluster += "permissions { import: {deny: c} }"
	}
}

func (m *modelMember) disconnect(account string) {
	if c := m.clients[account]; c != nil {
		c.Close()
	}
	delete(m.clients, account)
	maps.DeleteFunc(m.subs, func(_ int, i interest) bool { return i.account == account })
}

// announced returns the interest that other servers should know, with the weights of queue groups.
func (m *modelMember) announced() map[interest]int {
	want := map[interest]int{}
	for _, i := range m.subs {
		if i.subject != "c" || !m.denies {
			want[i] += min(len(i.queue), 1)
		}
	}
	return want
}

// checkInterest compares what m knows of the other server, in its routes and in its accounts, with the truth.
func (m *modelMember) checkInterest(other *modelMember) error {
	got, entries, effective := map[interest]int{}, 0, 0
	for _, route := range m.Router().Routes(true) {
		for _, sub := range route.Interest {
			if route.RemoteID == other.ID() && sub.Account != "$SYS" {
				got[interest{sub.Account, sub.Subject, sub.Queue}] = sub.Weight
				entries++
			}
			if sub.Account == "A" {
				effective++
			}
		}
	}
	if want := other.announced(); !maps.Equal(got, want) || entries != len(want) {
		return fmt.Errorf("%s knows %d entries of %s: %v, want %v", m.Name, entries, other.Name, got, want)
	}
	for _, i := range m.subs {
		if i.account == "A" {
			effective++
		}
	}
	a, _ := m.Node().Broker().Sessions().Dispatcher().Account("A")
	if n := a.Interest().Count(); n != effective {
		return fmt.Errorf("%s has %d subscriptions in A, want %d", m.Name, n, effective)
	}
	return nil
}

func TestRemoteInterestMatchesSubscriptionsAfterFaults(t *testing.T) {
	vnet.Test(t, testRemoteInterestMatchesSubscriptionsAfterFaults)
}

func testRemoteInterestMatchesSubscriptionsAfterFaults(t *testing.T) {
	for seed := range uint64(testsize.Pick(3, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 20))
			c := testcluster.Start(t, testcluster.Options{
				Servers: 3,
			})
			var members []*modelMember
			for _, s := range c.Servers {
				m := &modelMember{Server: s, clients: map[string]*wire.Conn{}, subs: map[int]interest{}}
				m.configure(r)
				m.Reload()
				members = append(members, m)
			}
			for step := 1; step <= 200; step++ {
				randomRouteStep(t, r, c, members, step)
				if step%50 == 0 {
					healAndCheck(t, c, members)
				}
			}
		})
	}
}

func randomRouteStep(t *testing.T, r *rand.Rand, c *testcluster.Cluster, members []*modelMember, sid int) {
	i := r.IntN(3)
	m := members[i]
	link := c.Link(m.Server, members[(i+1)%3].Server)
	account := []string{"A", "B", "C"}[r.IntN(3)]
	switch n := r.IntN(100); {
	case n < 50 && (account != "C" || m.knowsC):
		if m.clients[account] == nil {
			m.clients[account] = client(t, m.Server, fmt.Sprintf(`"user":%q,"pass":"p"`, account))
		}
		sub := interest{account, []string{"a", "b.*", "c", ">"}[r.IntN(4)], []string{"", "q", "r"}[r.IntN(3)]}
		do(m.clients[account], fmt.Sprintf("SUB %s %s %d\r\n", sub.subject, sub.queue, sid))
		m.subs[sid] = sub
	case n < 68 && len(m.subs) > 0:
		sid := slices.Sorted(maps.Keys(m.subs))[r.IntN(len(m.subs))]
		do(m.clients[m.subs[sid].account], fmt.Sprintf("UNSUB %d\r\n", sid))
		delete(m.subs, sid)
	case n < 72:
		m.disconnect(account)
	case n < 77:
		link.Cut()
	case n < 81:
		link.Stall()
	case n < 90:
		link.Heal()
	case n < 97:
		m.configure(r)
		m.Reload()
	default:
		m.Stop()
		clear(m.clients)
		clear(m.subs)
		m.Start()
	}
}

func healAndCheck(t *testing.T, c *testcluster.Cluster, members []*modelMember) {
	t.Helper()
	for i, m := range members {
		c.Link(m.Server, members[(i+1)%3].Server).Heal()
	}
	c.AwaitMesh()
	poll.Until(t, func() error {
		for i, m := range members {
			for _, other := range []*modelMember{members[(i+1)%3], members[(i+2)%3]} {
				if err := m.checkInterest(other); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
