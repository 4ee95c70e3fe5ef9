//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// rejecter is a transform that gives each payload but "ok" as the reason of its rejection.
type rejecter struct{ isDown atomic.Bool }

func (*rejecter) Describe() transform.Description {
	return transform.Description{
		Name: "rejecter", Summary: "rejects", Reads: transform.Payload, Expansion: 1, Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnExport | transform.OnImport,
	}
}

func (r *rejecter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return r, nil
}

func (r *rejecter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if r.isDown.Load() {
		return transform.ErrUnavailable
	}
	for _, m := range batch.Messages {
		if string(m.Payload) == "ok" {
			answer.Keep()
		} else {
			answer.Reject(string(m.Payload))
		}
	}
	return nil
}

func (*rejecter) Close(context.Context) error { return nil }

// twoAccounts has the accounts APP and HUB, each with further settings.
func twoAccounts(app, hub string) string {
	return fmt.Sprintf(`accounts {
		APP { jetstream: enabled, users: [{ user: app, password: app }]
		  %s }
		HUB { jetstream: enabled, users: [{ user: hub, password: hub }]
		  %s }
		SYS { users: [{ user: sys, password: sys }] } }
		system_account: SYS
		`, app, hub)
}

var serviceImportOfT = twoAccounts(
	`imports: [{ service: { account: HUB, subject: "T.>" } }]`, `exports: [{ service: "T.>" }]`)

// startLayout returns the server of a forward and that of its target, which has the configuration.
func startLayout(t *testing.T, layout, config string, further ...transform.Driver) (from, to *testcluster.Server) {
	c := reserveCluster(t, map[string]int{"one server": 1, "leaf node": 2, "cluster": 3}[layout])
	from, to = c.Servers[0], c.Servers[len(c.Servers)-1]
	configs := slices.Repeat([]string{config}, len(c.Servers))
	if layout == "leaf node" {
		address := to.ReserveLeafAddr()
		configs[0] = twoAccounts("", "") +
			fmt.Sprintf(`leafnodes { remotes: [{ account: APP, url: "nats://app:app@%s" }] }`, address)
		configs[1] += "\n" + leafListener(address)
	}
	for i, s := range slices.Backward(c.Servers) {
		s.Drivers.Transform = append(s.Drivers.Transform, further...)
		s.Settings.Standalone = layout != "cluster"
		s.Settings.Config = fmt.Sprintf("jetstream { store_dir: %q }\nserver_tags: [%q]\n%s",
			t.TempDir(), "at:"+s.Name, configs[i])
		s.Start()
	}
	c.awaitHealthy()
	if layout == "leaf node" {
		from.AwaitLeafs(1)
	}
	return from, to
}

// putLocalStream creates a stream on the client's server.
func (c *client) putLocalStream(name, more string) {
	c.t.Helper()
	c.putStream(name, more+on(c.server.Name))
}

func TestNoReasonOfATransformChangesWhatAForwardDoes(t *testing.T) {
	reasons := []string{
		"declined", "timeout", "no answer", "plugin is not running", "process exited", "rate limit exceeded: 1",
		"CPU quota exceeded", `account "A" exceeds budgets.max_memory`, `"},"rejection":"unavailable"}`,
	}
	test := func(t *testing.T, layout, hook string) {
		driver := new(rejecter)
		from, to := startLayout(t, layout, serviceImportOfT+
			`transforms: [{ name: t, driver: rejecter, subjects: "T.>", on_error: reject, on: `+hook+` }]`, driver)
		app, hub := connect(t, from, "app"), connect(t, to, "hub")
		hub.putLocalStream("T", "")
		app.putLocalStream("S", "")
		app.putLocalStream("DEAD", "")
		app.putConsumer("S", "up", forwardToT+andDeadOnes+`,"max_ack_pending":1`)
		driver.isDown.Store(true)
		app.storeAll("S.a", "ok")
		time.Sleep(8 * time.Second)
		hub.awaitMessages("T", 0)
		driver.isDown.Store(false)
		app.storeAll("S.a", reasons...)
		app.storeAll("S.a", "ok")
		hub.awaitPayloads("T", "ok", "ok")
		app.awaitPayloads("DEAD", reasons...)
	}
	for _, layout := range []string{"one server", "leaf node", "cluster"} {
		for _, hook := range []string{"publish", "import", "export", "ingest"} {
			t.Run(layout+" "+hook, func(t *testing.T) { vnet.Test(t, func(t *testing.T) { test(t, layout, hook) }) })
		}
	}
}

func TestForwardWaitsForTheRateLimitOfAHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, site, _ := startLeafPair(t,
			`transforms: [{ name: t, driver: ratelimit, on: publish, subjects: "T.>"
			  config { rate: 1, per: subject } }]`)
		hub.putStream("T", "")
		site.putStream("S", "")
		site.putStream("DEAD", "")
		site.putConsumer("S", "up", forwardToT+andDeadOnes+`,"max_ack_pending":1`)
		site.storeAll("S.a", "1", "2", "3")
		hub.awaitPayloads("T", "1", "2", "3")
	})
}
