//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestServersStayHealthyWhileStreamsAreCreatedAndDeleted(t *testing.T) {
	for size, latency := range map[int]time.Duration{3: 100 * time.Millisecond, 5: vnet.Latency} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, size)
				c.setDistance(2*latency, c.Servers[0])
				app := connect(t, c.Servers[0], "app")
				var probes []*client
				for _, s := range c.Servers {
					probes = append(probes, connect(t, s, "sys"))
				}
				expectHealthyDuring := func(operation, body string) {
					responses := app.subscribe(app.nc.NewInbox())
					check(t, app.nc.PublishRequest("$JS.API."+operation, responses.Subject, []byte(body)))
					for range 20 {
						for _, sys := range probes {
							if h := sys.healthz(sys.server); h.Status != "ok" {
								t.Fatalf("%s during %s: %s", sys.server.Name, operation, h.Error)
							}
						}
						time.Sleep(latency / 2)
					}
					if response := string(app.next(responses).Data); strings.Contains(response, `"error"`) {
						t.Fatal(response)
					}
				}
				for replicas := 1; replicas <= size; replicas++ {
					storage := []string{`,"storage":"memory"`, ""}[replicas%2]
					expectHealthyDuring("STREAM.CREATE.S", streamConfig("S", replicas, storage))
					expectHealthyDuring("STREAM.DELETE.S", "")
				}
			})
		})
	}
}

func TestNewStreamThatLosesItsMajorityFailsTheHealthCheckAtOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		holders := servers(connect(t, c.Servers[0], "app").create("S", 2, "").Cluster)
		survivor := connect(t, c.named(holders[0]), "sys")
		c.named(holders[1]).Kill()
		time.Sleep(3 * time.Second)
		if h := survivor.healthz(survivor.server); !strings.Contains(h.Error, "it has no leader") {
			t.Errorf("the health check says %+v", h)
		}
	})
}

func TestNewStreamThatNeverElectsALeaderFailsTheHealthCheck(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		leader := c.named(c.Servers[0].Replication().Meta.Leader())
		others := c.except(leader.Name)
		c.Link(others[0], others[1]).Stall()
		defer c.Link(others[0], others[1]).Heal()
		config := streamConfig("S", 2, `,"placement":{"tags":["!at:`+leader.Name+`"]}`)
		connect(t, leader, "app").call("STREAM.CREATE.S", config, nil)
		c.awaitHealthText(others[0], "it has no leader")
	})
}

func TestServerThatLearnsLateOfAStreamIsHealthyOnlyWithItsMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 200
		c := startCluster(t, 3)
		leader := c.named(c.Servers[0].Replication().Meta.Leader())
		late := c.except(leader.Name)[0]
		app, sys := connect(t, leader, "app"), connect(t, late, "sys")
		c.setDistance(400*time.Millisecond, late)
		c.stallLinksOf(late)
		app.must("STREAM.CREATE.S", streamConfig("S", 3, ""), nil)
		for range messages {
			_, err := app.nc.Request("S.x", make([]byte, 50<<10), time.Minute)
			check(t, err)
		}
		time.Sleep(11 * time.Second)
		for _, s := range c.except(late.Name) {
			c.Link(s, late).Heal()
		}
		count := wiring.Get[wiring.MessageCounter](late.Node().Host())
		for ok := false; !ok; time.Sleep(20 * time.Millisecond) {
			knowsStream := late.Replication().Meta.Lookup("APP", "S") != nil
			ok = knowsStream && sys.healthz(late).Status == "ok"
		}
		if got := count("S")["APP"]; got != messages {
			t.Errorf("it is healthy with %d of %d messages", got, messages)
		}
	})
}
