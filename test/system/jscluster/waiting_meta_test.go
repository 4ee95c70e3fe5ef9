//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestCreatingAStreamThatExistsDoesNotWaitForAMetaCommit(t *testing.T) {
	vnet.Test(t, testCreatingAStreamThatExistsDoesNotWaitForAMetaCommit)
}

func testCreatingAStreamThatExistsDoesNotWaitForAMetaCommit(t *testing.T) {
	c := startCluster(t, 3)
	first := c.Servers[0]
	attempt := 0
	// On a starved machine, the meta leader can give up on its followers first. Then the test tries again.
	poll.Until(t, func() error {
		name := first.Replication().Meta.Leader()
		if name == "" {
			return errors.New("there is no meta leader")
		}
		attempt++
		leader, old, pending := c.named(name), fmt.Sprint("OLD", attempt), fmt.Sprint("NEW", attempt)
		app := connect(t, leader, "app")
		create := streamConfig(old, 1, on(name))
		if code := app.code(app.send("STREAM.CREATE."+old, create)); code != 0 {
			return fmt.Errorf("the first creation has failed with %d", code)
		}
		for _, follower := range c.except(name) {
			c.Link(leader, follower).Stall()
			defer c.Link(leader, follower).Heal()
		}
		app.send("STREAM.CREATE."+pending, streamConfig(pending, 1, on(name)))
		app.code(app.send("STREAM.INFO."+old, "")) // gives that request a lead
		code := app.code(app.send("STREAM.CREATE."+old, create))
		waiting := leader.Replication().Node.Up(c.except(name)[0].Name)
		return errorUnless(code == 0 && waiting, "the response came only after the pending commit had failed")
	})
}

func TestRefusalsDoNotWaitForAMetaCommit(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		name := c.Servers[0].Replication().Meta.Leader()
		leader := c.named(name)
		app := connect(t, leader, "app")
		for _, follower := range c.except(name) {
			c.Link(leader, follower).Stall()
			defer c.Link(leader, follower).Heal()
		}
		connect(t, leader, "app").send("STREAM.CREATE.PENDING", streamConfig("PENDING", 1, on(name)))
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		app.refused("STREAM.CREATE.X", streamConfig("X", 9, ""), 10052, "")
		app.refused("STREAM.UPDATE.X", streamConfig("X", 1, ""), 10059, "")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the refusals took %v", took)
		}
	})
}

func TestConcurrentChangesOfStreamsSeeEachOther(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		// accepted sends each request on a connection of its own, all before the first response.
		accepted := func(user, operation string, configs map[string]string) (names []string) {
			clients, responses := make(map[string]*client), make(map[string]*nats.Subscription)
			for name := range configs {
				clients[name] = connect(t, c.Servers[len(clients)%3], user)
			}
			for name, more := range configs {
				responses[name] = clients[name].send(operation+name, streamConfig(name, 1, more))
			}
			for name, response := range responses {
				if clients[name].code(response) == 0 {
					names = append(names, name)
				}
			}
			return names
		}
		created := accepted("small", "STREAM.CREATE.", map[string]string{"A": "", "B": "", "C": "", "D": "", "E": ""})
		if len(created) != 2 {
			t.Fatalf("with max_streams 2, %v were created", created)
		}
		const large = `,"max_bytes":20000`
		grown := accepted("small", "STREAM.UPDATE.", map[string]string{created[0]: large, created[1]: large})
		if len(grown) != 1 {
			t.Errorf("of 30000 bytes, %v have reserved 20000", grown)
		}
		ring := map[string]string{"P": `,"sources":[{"name":"Q"}]`, "Q": `,"sources":[{"name":"P"}]`}
		if got := accepted("app", "STREAM.CREATE.", ring); len(got) != 1 {
			t.Errorf("of two streams that source each other, %v were created", got)
		}
	})
}
