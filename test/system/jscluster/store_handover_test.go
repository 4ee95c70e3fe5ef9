//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// handoverSite is an outageSite of three servers with a leaf node, and with a server without JetStream both in its own
// cluster and behind a gateway. Its store is slow to open and to load.
type handoverSite struct {
	*outageSite
	clients map[string]*nats.Conn // by the subject on which their messages reach the stream
}

func startHandoverSite(t *testing.T, configure ...func(*cluster)) *handoverSite {
	hub := freeport.Addr(t)
	var near, far *testcluster.Server
	site := startOutageSite(t, 3, "", append(configure, func(c *cluster) {
		east := c.Servers
		for _, s := range east {
			s.GatewayName = testcluster.Name
			s.GatewayAddr = freeport.Addr(t)
		}
		near = c.ReserveCluster(testcluster.Name, 1, testcluster.Settings{
			Config: withImport.Replace(accounts), Routes: east[0].Settings.Routes,
		})[0]
		far = c.ReserveCluster("WEST", 1, testcluster.Settings{Config: withImport.Replace(accounts)})[0]
		for _, s := range c.Servers {
			s.Settings.Gateways = []string{testcluster.Remote(east...)}
		}
		c.Servers = east
		east[0].Settings.Config += leafListener(hub)
	})...)
	members := site.Servers
	leaf := addLeaf(site.Cluster, "app:app@"+hub, "", "S.>")
	site.Servers = members
	t.Cleanup(leaf.Stop)
	for _, s := range []*testcluster.Server{near, far} {
		s.Start()
		t.Cleanup(s.Stop)
	}
	onLeaf, err := vnet.Connect(leaf.URL(), leaf.Dialer())
	check(t, err)
	t.Cleanup(onLeaf.Close)
	for _, d := range site.drivers {
		d.delay.Store(int64(100 * time.Millisecond))
	}
	time.Sleep(10 * time.Second) // of virtual time, in which the servers connect
	return &handoverSite{site, map[string]*nats.Conn{
		"S.member": site.app.nc, "S.leaf": onLeaf, "S.imported": connect(t, members[1], "other").nc,
		"S.gateway": connect(t, far, "app").nc, "S.route": connect(t, near, "app").nc,
	}}
}

// handOver cuts the owner off from the store, and calls work until shortly after another server serves the stream.
func (s *handoverSite) handOver(work func()) {
	owner := s.sharedOwner()
	s.drivers[owner.Name].set(refusesAll)
	start, servedAt := time.Now(), time.Time{}
	for servedAt.IsZero() || time.Since(servedAt) < 3*time.Second {
		work()
		time.Sleep(20 * time.Millisecond)
		grant := owner.Replication().Meta.Owner("db")
		if servedAt.IsZero() && grant.Owner != owner.Name && grant.Confirmed != 0 {
			servedAt = time.Now()
		}
		if time.Since(start) > time.Minute {
			s.t.Fatalf("the store has the grant %+v", grant)
		}
	}
	s.drivers[owner.Name].set(noFault)
}

func TestPlainPublishesOutlastAHandoverOfTheirStoreOnEveryPath(t *testing.T) {
	for _, subject := range []string{"S.member", "S.leaf", "S.imported", "S.gateway", "S.route"} {
		t.Run(subject, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				site := startHandoverSite(t)
				sender, r := senderOn(t, site.clients[subject], subject), rand.New(rand.NewPCG(1, 0))
				for range 2 {
					site.handOver(func() {
						if r.IntN(4) == 0 {
							sender.burst(r, false)
						}
					})
				}
				for _, d := range site.drivers {
					d.delay.Store(0)
				}
				site.expectStored([]*numberedSender{sender})
				site.expectNothingWaits(0)
			})
		})
	}
}

func TestAJetStreamPublishGetsATrueAnswerSoonDuringAHandover(t *testing.T) {
	for _, subject := range []string{"S.member", "S.leaf", "S.gateway"} {
		t.Run(subject, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				site := startHandoverSite(t)
				var acknowledged []string
				sent := 0
				site.handOver(func() {
					sent++
					response, err := site.clients[subject].Request(subject, fmt.Append(nil, sent), time.Second)
					switch {
					case errors.Is(err, nats.ErrNoResponders):
					case err != nil:
						t.Errorf("publish %d: %v", sent, err)
					case !strings.Contains(string(response.Data), "error"):
						acknowledged = append(acknowledged, fmt.Sprint(sent))
					}
				})
				if len(acknowledged) == 0 {
					t.Fatal("the next owner has stored nothing")
				}
				site.app.awaitPayloads("S", acknowledged...)
			})
		})
	}
}

func TestPublishesPassTheIngestTransformsOnceDuringAHandover(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site := startHandoverSite(t, func(c *cluster) {
			for _, s := range c.Servers {
				s.Drivers.Transform = append(s.Drivers.Transform, wordSplitter{})
				s.Settings.Config += `transforms: [{name: words, driver: words, on: ingest, subjects: "S.>"}]` + "\n"
			}
		})
		var want []string
		site.handOver(func() {
			words := []string{fmt.Sprint(len(want)), fmt.Sprint(len(want) + 1)}
			check(t, site.clients["S.leaf"].Publish("S.leaf", []byte(strings.Join(words, " "))))
			want = append(want, words...)
			time.Sleep(50 * time.Millisecond)
		})
		site.app.awaitPayloads("S", want...)
	})
}

// startWithoutOwner returns a site whose store no server can open, and whose former owner keeps a publish on "S.x".
func startWithoutOwner(t *testing.T) (site *outageSite, formerOwner *testcluster.Server) {
	site = startOutageSite(t, 3, "")
	owner := site.sharedOwner()
	site.set(refusesAll)
	site.send("S.x", "1")
	owner.Settings.Config = strings.Replace(owner.Settings.Config, "fallible", "fallible, host: down", 1)
	check(t, owner.TryReload())
	time.Sleep(3 * time.Second)
	return site, owner
}

func awaitUnsubscribed(t *testing.T, formerOwner *testcluster.Server) {
	t.Helper()
	poll.Until(t, func() error {
		if formerOwner.Node().Broker().Interested("APP", "S.x") {
			return errors.New("the former owner is still subscribed")
		}
		return nil
	})
}

func TestAStreamThatIsDeletedWhileItsStoreHasNoOwnerLeavesNothingBehind(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site, formerOwner := startWithoutOwner(t)
		site.app.must("STREAM.DELETE.S", "", nil)
		awaitUnsubscribed(t, formerOwner)
		site.expectNothingWaits(1)
	})
}

func TestAFormerOwnerGivesUpTheSubjectsThatItsStreamHasLost(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site, formerOwner := startWithoutOwner(t)
		// No server can confirm the edit, but it takes effect.
		t.Log(site.app.call("STREAM.UPDATE.S", `{"name":"S","subjects":["old.>"]}`, nil))
		awaitUnsubscribed(t, formerOwner)
	})
}
