//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRequestsForAStreamDoNotWaitForAFrozenFollower(t *testing.T) {
	for operation, body := range map[string]string{
		"STREAM.UPDATE.S": streamConfig("S", 3, `,"max_msgs":7`),
		"STREAM.LIST":     "",
	} {
		t.Run(operation, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				metaLeader := c.named(c.Servers[0].Replication().Meta.Leader())
				others := c.except(metaLeader.Name)
				leader, frozen := others[0], others[1]
				app := connect(t, metaLeader, "app")
				app.create("S", 3, "")
				app.settled("S")
				app.lead("S", leader.Name)
				app.settled("S")
				c.Link(frozen, leader).Stall()
				c.Link(frozen, metaLeader).Stall()

				start := time.Now()
				app.must(operation, body, nil)
				if took := time.Since(start); took > 200*time.Millisecond {
					t.Errorf("the response took %v of virtual time", took)
				}
				c.Link(frozen, leader).Heal()
				c.Link(frozen, metaLeader).Heal()
			})
		})
	}
}
