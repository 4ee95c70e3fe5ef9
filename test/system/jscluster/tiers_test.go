//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func startTiered(t *testing.T, tiers jwt.JetStreamTieredLimits) *client {
	r := realm.New(t)
	account := r.Account("APP")
	account.Claims.Limits.JetStreamTieredLimits = tiers
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, accounts, r.Memory(account), 1)
		s.Start()
	}
	c.awaitVoters()
	return newClient(t, c.Servers[0].Connect(account.User().Option()))
}

func TestScalingAStreamNeedsRoomInItsNewTier(t *testing.T) {
	vnet.Test(t, testScalingAStreamNeedsRoomInItsNewTier)
}

func testScalingAStreamNeedsRoomInItsNewTier(t *testing.T) {
	app := startTiered(t, jwt.JetStreamTieredLimits{
		"R1": {DiskStorage: -1, Streams: 1, Consumer: -1}, "R3": {DiskStorage: -1, Streams: 1, Consumer: -1},
	})
	app.create("ONE", 1, "")
	app.create("THREE", 3, "")
	app.refused("STREAM.UPDATE.ONE", streamConfig("ONE", 3, ""), 10027, "")
	app.refused("STREAM.UPDATE.THREE", streamConfig("THREE", 1, ""), 10027, "")
	app.must("STREAM.UPDATE.THREE", streamConfig("THREE", 3, `,"max_msgs":5`), nil)
	app.must("STREAM.DELETE.THREE", "", nil)
	app.must("STREAM.UPDATE.ONE", streamConfig("ONE", 3, ""), nil)
}

func TestConsumersCountInTheTierOfTheirOwnReplicas(t *testing.T) {
	vnet.Test(t, testConsumersCountInTheTierOfTheirOwnReplicas)
}

func testConsumersCountInTheTierOfTheirOwnReplicas(t *testing.T) {
	app := startTiered(t, jwt.JetStreamTieredLimits{
		"R1": {DiskStorage: -1, Streams: -1, Consumer: 2, MaxAckPending: 10},
		"R3": {DiskStorage: -1, Streams: -1, Consumer: 3},
	})
	app.create("S", 3, "")
	request := func(name string, replicas int) (operation, body string) {
		return "CONSUMER.CREATE.S." + name, fmt.Sprintf(
			`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit","num_replicas":%d}}`, name, replicas)
	}
	for i, replicas := range []int{1, 0, 3, 1, 2} { // R2 is no tier, so it counts as the stream does
		operation, body := request(fmt.Sprint("C", i), replicas)
		app.must(operation, body, nil)
	}
	for name, replicas := range map[string]int{"X": 1, "Y": 3, "Z": 0, "C0": 3} {
		operation, body := request(name, replicas)
		app.refused(operation, body, 10026, "")
	}
	info, err := app.AccountInfo(app.ctx)
	check(t, err)
	if info.Tiers["R1"].Consumers != 2 || info.Tiers["R3"].Consumers != 3 {
		t.Errorf("%+v", info.Tiers)
	}
	consumer, err := app.Consumer(app.ctx, "S", "C0")
	check(t, err)
	if n := consumer.CachedInfo().Config.MaxAckPending; n != 10 {
		t.Errorf("max_ack_pending is %d, want that of R1", n)
	}
}
