//go:build integration

package jscluster

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectUnknownOutcome reads the response to a request that may have taken effect.
func (c *client) expectUnknownOutcome(response *nats.Subscription) {
	c.t.Helper()
	var head api.Response
	data := c.next(response).Data
	check(c.t, json.Unmarshal(data, &head))
	e := head.Error
	if e == nil || e.Status != http.StatusGatewayTimeout || !e.Is(api.ErrClusterNotAvailable) ||
		!strings.Contains(e.Description, "the outcome is unknown") {
		c.t.Fatalf("the response is %s", data)
	}
}

// metaRoles returns the meta leader and its followers.
func (c *cluster) metaRoles() (leader *testcluster.Server, followers []*testcluster.Server) {
	name := c.Servers[0].Replication().Meta.Leader()
	return c.named(name), c.except(name)
}

func TestChangeThatIsCommittedWhileItsServerStopsIsNotRefused(t *testing.T) {
	for _, operation := range []string{"CREATE", "UPDATE"} {
		t.Run(operation, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				leader, followers := c.metaRoles()
				app, holder := connect(t, followers[0], "app"), followers[1]
				if operation == "UPDATE" {
					app.create("S", 1, on(holder.Name))
				}
				c.Link(leader, holder).Stall()
				response := app.send("STREAM."+operation+".S", streamConfig("S", 1, `,"max_msgs":7`+on(holder.Name)))
				time.Sleep(time.Second)
				holder.Stop()
				c.Link(leader, holder).Heal()
				app.expectUnknownOutcome(response)

				refused := streamConfig("S", 1, `,"max_msgs":8`+on(holder.Name))
				app.refused("STREAM.UPDATE.S", refused, api.ErrStreamOffline.Code, "")
				c.restartTogether(holder)
				if limit := app.info("S").Config.MaxMsgs; limit != 7 {
					t.Errorf("the stream has the limit %d", limit)
				}
			})
		})
	}
}

func TestChangeThatTheMetaLeaderCannotCommitHasAnUnknownOutcome(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		leader, followers := c.metaRoles()
		app := connect(t, leader, "app")
		for _, follower := range followers {
			c.Link(leader, follower).Stall()
		}
		app.expectUnknownOutcome(app.send("STREAM.CREATE.S", streamConfig("S", 1, "")))
		app.refused("STREAM.CREATE.T", streamConfig("T", 1, ""), api.ErrClusterNotAvailable.Code,
			api.ErrClusterNotAvailable.Description)
		for _, follower := range followers {
			c.Link(leader, follower).Heal()
		}
		c.awaitHealthy()
		app.refused("STREAM.INFO.T", "", api.ErrStreamNotFound.Code, "")
	})
}

func TestRequestWhoseServerIsLostBeforeItRespondsHasAnUnknownOutcome(t *testing.T) {
	for operation, body := range map[string]string{
		"STREAM.PURGE.S":      "",
		"CONSUMER.CREATE.S.c": `{"stream_name":"S","config":{"durable_name":"c"}}`,
	} {
		t.Run(operation, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				near, holder := c.Servers[0], c.Servers[1]
				app := connect(t, near, "app")
				app.create("S", 1, on(holder.Name))
				c.Link(near, holder).Stall()
				response := app.send(operation, body)
				time.Sleep(100 * time.Millisecond)
				holder.Stop()
				c.Link(near, holder).Heal()
				app.expectUnknownOutcome(response)
			})
		})
	}
}

func TestChangeThatOutlastsTheWaitForItsStoreHasAnUnknownOutcome(t *testing.T) {
	for operation, body := range map[string]string{
		"STREAM.PURGE.S":      "",
		"STREAM.MSG.DELETE.S": `{"seq":1,"no_erase":true}`,
		"CONSUMER.CREATE.S.c": `{"stream_name":"S","config":{"durable_name":"c"}}`,
	} {
		t.Run(operation, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, locks := startWithFreezingStores(t)
				_, followers := c.metaRoles()
				holder := followers[0]
				app := connect(t, holder, "app")
				app.create("S", 1, on(holder.Name))
				app.create("FIRST", 1, on(holder.Name))
				app.publish("S", 1, 3)
				locks[holder.Name].Lock()
				thaw := sync.OnceFunc(locks[holder.Name].Unlock)
				defer thaw()
				app.sendCreate("FIRST", "c", "") // is stuck inside the store, so that the next write waits for it
				time.Sleep(time.Second)
				response := app.send(operation, body)
				time.Sleep(2 * time.Minute)
				thaw()
				app.expectUnknownOutcome(response)
			})
		})
	}
}
