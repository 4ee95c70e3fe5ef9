//go:build integration

package mesh

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestEmptyDefaultDomainBetweenClusters(t *testing.T) {
	vnet.Test(t, testEmptyDefaultDomainBetweenClusters)
}

// Both clusters run JetStream, and one of them has it for the account.
func testEmptyDefaultDomainBetweenClusters(t *testing.T) {
	const setting = "\ndefault_js_domain { APP: \"\" }"
	for _, hubServes := range []bool{false, true} {
		t.Run(fmt.Sprint("the hub serves: ", hubServes), func(t *testing.T) {
			c := network(t, nil)
			hubs, edges := reserveDomain(t, c, "HUB", 2), reserveDomain(t, c, "EDGE", 2)
			for i, hub := range hubs {
				hub.address = hub.ReserveLeafAddr()
				hub.configure("")
				edges[i].configure("", remote("app:p@"+hub.address, "account: APP"))
			}
			serving, asking := edges, hubs
			if hubServes {
				serving, asking = hubs, edges
			}
			for _, s := range asking {
				s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream: enabled,", "", 1) + setting
				s.Start()
			}
			nc := asking[0].Connect(nats.UserInfo("app", "p"))
			if _, err := nc.Request("$JS.API.INFO", nil, testcluster.Patience); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("without the other side: %v", err)
			}
			for _, s := range serving {
				if !hubServes { // a hub needs no setting
					s.Settings.Config += setting
				}
				s.Start()
			}
			asking[0].create("S", "")
			serving[1].awaitStreams("S")
			asking[1].awaitStreams("S")
			for range 10 {
				if info := call(t, nc, "$JS.API.STREAM.INFO.S", ""); info["error"] != nil {
					t.Fatal(info)
				}
			}
		})
	}
}

func TestAccountThatSharesTheAPIGainsAndLosesJetStream(t *testing.T) {
	vnet.Test(t, testAccountThatSharesTheAPIGainsAndLosesJetStream)
}

func testAccountThatSharesTheAPIGainsAndLosesJetStream(t *testing.T) {
	config := func(jetStream string) string {
		return fmt.Sprintf(`jetstream {}, default_js_domain { A: "" }
			accounts { A { users: [{user: a, password: p}], jetstream: %s } }`, jetStream)
	}
	s := network(t, nil).Add(settings{Standalone: true, Config: config("disabled")})
	nc := s.Connect(nats.UserInfo("a", "p"))
	for _, step := range []struct {
		jetStream string
		want      error
	}{{"enabled", nil}, {"disabled", nats.ErrNoResponders}, {"enabled", nil}} {
		s.Settings.Config = config(step.jetStream)
		s.Reload()
		poll.Until(t, func() error {
			if _, err := nc.Request("$JS.API.INFO", nil, testcluster.Patience); !errors.Is(err, step.want) {
				return fmt.Errorf("%s: got %v, want %v", step.jetStream, err, step.want)
			}
			return nil
		})
	}
}

func TestSpokeThatGainsJetStreamNoLongerReachesTheAPIOfItsHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const accounts = `accounts { A { users: [{user: a, password: p}], jetstream: %s } }`
		c, addr := network(t, nil), freeport.Addr(t)
		hub := c.Add(settings{Standalone: true, Config: fmt.Sprintf(
			"jetstream { domain: hub }, leafnodes { listen: %q }, "+accounts, addr, "enabled")})
		config := func(jetStream string) string {
			return fmt.Sprintf(`jetstream { domain: spoke }, default_js_domain { A: "" }
				leafnodes { remotes: [{url: "nats://a:p@%s", account: A}] }, `+accounts, addr, jetStream)
		}
		spoke := c.Add(settings{Standalone: true, Config: config("disabled")})
		near, far := spoke.Connect(nats.UserInfo("a", "p")), hub.Connect(nats.UserInfo("a", "p"))
		call(t, far, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
		poll.Until(t, func() error {
			_, err := near.Request("$JS.API.STREAM.INFO.S", nil, testcluster.Patience)
			return err
		})
		spoke.Settings.Config = config("enabled")
		spoke.Reload()
		for range 5 { // while it is disconnected, and afterwards
			call(t, near, "$JS.API.STREAM.DELETE.S", "")
			time.Sleep(time.Second)
		}
		if info := call(t, far, "$JS.API.STREAM.INFO.S", ""); info["error"] != nil {
			t.Errorf("the hub's stream is gone: %v", info)
		}
	})
}

func TestSpokeReachesAHubWhoseAccountGainsJetStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const accounts = `accounts { A { users: [{user: a, password: p}], jetstream: %s } }`
		c, addr := network(t, nil), freeport.Addr(t)
		config := func(jetStream string) string {
			return fmt.Sprintf("jetstream { domain: hub }, leafnodes { listen: %q }, "+accounts, addr, jetStream)
		}
		hub := c.Add(settings{Standalone: true, Config: config("disabled")})
		for _, domain := range []string{"", "hub"} {
			hub.Settings.Config = config("disabled")
			hub.Reload()
			spoke := c.Add(settings{Standalone: true, Config: fmt.Sprintf(`default_js_domain { A: %q }
				leafnodes { remotes: [{url: "nats://a:p@%s", account: A}] }, `+accounts, domain, addr, "disabled")})
			near := spoke.Connect(nats.UserInfo("a", "p"))
			time.Sleep(5 * time.Second)
			hub.Settings.Config = config("enabled")
			hub.Reload()
			poll.Until(t, func() error {
				m, err := near.Request("$JS.API.STREAM.NAMES", nil, testcluster.Patience)
				if err == nil && strings.Contains(string(m.Data), "error") {
					err = errors.New(string(m.Data))
				}
				return err
			})
		}
	})
}
