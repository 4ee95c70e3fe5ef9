//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Only the first server has a client, so the others have to load the account by themselves.
func TestTiersOfAnAccountJWT(t *testing.T) { vnet.Test(t, testTiersOfAnAccountJWT) }

func testTiersOfAnAccountJWT(t *testing.T) {
	r := realm.New(t)
	account := r.Account("APP")
	account.Claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{
		"R1": {DiskStorage: 1 << 20, Streams: 1, Consumer: -1},
		"R3": {DiskStorage: 10_000, Streams: 2, Consumer: -1},
	}
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, accounts, r.Memory(account), 1)
		s.Start()
	}
	c.awaitVoters()
	app := newClient(t, c.Servers[0].Connect(account.User().Option()))
	app.create("ONE", 1, on("n3"))
	app.refused("STREAM.CREATE.X", streamConfig("X", 1, ""), 10027, "")
	app.refused("STREAM.CREATE.X", streamConfig("X", 2, ""), 10120, "")
	app.create("A", 3, "")
	if leader := app.settled("A").Cluster.Leader; app.create("B", 3, "").Cluster.Leader == leader {
		app.stepDown("B")
	}
	for range 3 {
		_, err := app.Publish(app.ctx, "A.x", make([]byte, 3000))
		check(t, err)
	}
	info, err := app.AccountInfo(app.ctx)
	check(t, err)
	if tier := info.Tiers["R3"]; tier.Streams != 2 || tier.Store != 3*app.info("A").State.Bytes {
		t.Errorf("%+v", info.Tiers)
	}
	poll.Until(t, func() error { // until the leader of B has the report of the leader of A
		app.must("STREAM.PURGE.B", "", nil)
		_, err := app.Publish(app.ctx, "B.x", make([]byte, 3000))
		if refusal := new(jetstream.APIError); !errors.As(err, &refusal) || refusal.ErrorCode != 10002 {
			return fmt.Errorf("beyond the limit of the tier: %v", err)
		}
		return nil
	})
	app.publish("ONE", 1, 1)
}

func TestImportedAPI(t *testing.T) { vnet.Test(t, testImportedAPI) }

func testImportedAPI(t *testing.T) {
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = strings.NewReplacer(
			"APP { ", `APP { exports: [{service: "$JS.API.>", response_type: stream}], `,
			"OTHER { jetstream: enabled, ", `OTHER { imports: [{service: {account: APP, subject: "$JS.API.>"}}], `,
		).Replace(s.Settings.Config)
	}
	c.start()
	importer := connect(t, c.Servers[0], "other")
	importer.create("S", 1, on("n3")+`,"allow_direct":true`)
	connect(t, c.Servers[1], "app").publish("S", 1, 2)
	if got := importer.request("$JS.API.DIRECT.GET.S", `{"seq":2}`); got != "2" {
		t.Errorf("the direct get returned %q", got)
	}
	importer.must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, nil)
	if got := importer.request("$JS.API.CONSUMER.MSG.NEXT.S.C", ""); got != "1" {
		t.Errorf("the pull request returned %q", got)
	}
}
