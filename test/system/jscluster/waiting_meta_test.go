package jscluster

import (
	"errors"
	"fmt"
	"testing"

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
		name := first.Node().Replication().Meta.Leader()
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
		waiting := leader.Node().Replication().Node.Up(c.except(name)[0].Name)
		return errorUnless(code == 0 && waiting, "the response came only after the pending commit had failed")
	})
}
