//go:build integration

package mesh

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const monitored = "http: \"127.0.0.1:-1\"\n"

func expectFields(t *testing.T, o object, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if got := fmt.Sprint(o[name]); got != value {
			t.Errorf("%s is %s, want %s", name, got, value)
		}
	}
}

type routez struct {
	Number int `json:"num_routes"`
	Import object
	Routes []object
}

func TestRouteMonitoring(t *testing.T) { vnet.Test(t, testRouteMonitoring) }

func testRouteMonitoring(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true,
		Config: monitored + "no_system_account: true", Cluster: `permissions { import { deny: secret } }`})
	a, b := c.Servers[1], c.Servers[0] // a dials b
	sub := natsgo.Subscribe(t, b.Connect(), "hello")
	a.AwaitInterest("$G", "hello", 1)
	natsgo.Publish(t, a.Connect(), "hello", "world")
	natsgo.Expect(t, sub, "hello", "world")
	poll.Until(t, func() error { // counters follow at the end of a batch
		for _, s := range c.Servers {
			if v := decode[object](t, get(t, s, "/varz")); v["in_bytes"] != 5.0 || v["out_bytes"] != 5.0 {
				return fmt.Errorf("%s counts %v bytes in and %v out, want 5 each", s.Name, v["in_bytes"], v["out_bytes"])
			}
		}
		return nil
	})
	t.Run("spec 04 #16 varz counts connections routes and peers", func(t *testing.T) {
		v := decode[object](t, get(t, a, "/varz"))
		expectFields(t, v, map[string]string{
			"connections": "1", "routes": "3", "remotes": "1", "out_msgs": "1", "out_client_msgs": "0",
		})
		expectFields(t, v["cluster"].(object), map[string]string{
			"name": "C1", "addr": "127.0.0.1", "cluster_port": strings.TrimPrefix(a.RouteAddr, "127.0.0.1:"),
			"urls": "[" + b.RouteAddr + "]", "pool_size": "3", "auth_timeout": "2", "tls_required": "<nil>",
		})
	})
	t.Run("spec 04 #41 routez lists every connection", func(t *testing.T) {
		z := decode[routez](t, get(t, a, "/routez?subs=1"))
		if z.Number != 3 || len(z.Routes) != 3 || fmt.Sprint(z.Import) != "map[deny:[secret]]" {
			t.Fatalf("got %+v", z)
		}
		i := slices.IndexFunc(z.Routes, func(r object) bool { return r["subscriptions_list"] != nil })
		expectFields(t, z.Routes[i], map[string]string{
			"remote_id": b.ID(), "remote_name": "n1", "is_configured": "true", "ip": "127.0.0.1", "pending_size": "0",
			"out_msgs": "1", "out_bytes": "5", "subscriptions": "1", "subscriptions_list": "[hello]",
			"import": "map[deny:[secret]]",
		})
		detail := decode[routez](t, get(t, a, "/routez?subs=detail")).Routes[i]["subscriptions_list_detail"].([]any)
		expectFields(t, detail[0].(object), map[string]string{"account": "$G", "subject": "hello"})
	})
	t.Run("metrics sum the routes to each server", func(t *testing.T) {
		metrics := string(get(t, a, "/metrics"))
		for name, value := range map[string]int{"connections": 3, "out_bytes": 5, "subscriptions": 1} {
			want := fmt.Sprintf("gnatsd_routez_peer_%s{remote_name=\"n1\",server_id=%q} %d\n", name, a.ID(), value)
			if !strings.Contains(metrics, want) {
				t.Errorf("no %s", want)
			}
		}
	})
}

func TestPluginMismatchIsShown(t *testing.T) { vnet.Test(t, testPluginMismatchIsShown) }

func testPluginMismatchIsShown(t *testing.T) {
	module, err := os.ReadFile("../../../examples/guests/redact/redact.wasm")
	if err != nil {
		t.Fatal(err)
	}
	config := func(module []byte) string {
		path := filepath.Join(t.TempDir(), "redact.wasm")
		if err := os.WriteFile(path, module, 0o600); err != nil {
			t.Fatal(err)
		}
		return serviceAccounts + monitored + fmt.Sprintf(
			`transforms: [{name: redact, wasm: %q, on: publish, subjects: "orders.>", config: {members: [card]}}]`, path)
	}
	c := startServices(t, 2, config(module))
	a, b := c.Servers[0], c.Servers[1]
	sys := a.Connect(as("sys"))
	type version struct {
		Server, SHA256 string
		Missing        bool
	}
	await := func(what string, done func([]version) bool) {
		t.Helper()
		poll.Until(t, func() error {
			natsgo.Publish(t, sys, "$SYS.REQ.SERVER.PING", "") // triggers the heartbeats
			var servers []version
			z := decode[struct{ Mismatches []struct{ Servers []version } }](t, get(t, a, "/pluginz"))
			for _, m := range z.Mismatches {
				servers = append(servers, m.Servers...)
			}
			if !done(servers) {
				return fmt.Errorf("want %s, got %+v", what, servers)
			}
			return nil
		})
	}
	b.Settings.Config = config(append(slices.Clone(module), 0, 2, 1, 'x')) // an empty custom section
	b.Reload()
	await("two digests", func(v []version) bool {
		return len(v) == 2 && v[1].Server == "n2" && v[1].SHA256 != "" && v[0].SHA256 != v[1].SHA256
	})
	want := `gnatsd_pluginz_version_mismatch{plugin="transform/redact"`
	if !strings.Contains(string(get(t, a, "/metrics")), want) {
		t.Errorf("no metric %s", want)
	}
	b.Settings.Config = serviceAccounts + monitored
	b.Reload()
	await("a missing plugin", func(v []version) bool { return len(v) == 2 && !v[0].Missing && v[1].Missing })
	b.Settings.Config = config(module)
	b.Reload()
	await("no mismatch", func(v []version) bool { return len(v) == 0 })
}
