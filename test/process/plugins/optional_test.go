//go:build integration

package plugins

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// What is not required may be missing: nobody gets in by it, messages have what on_error says, and monitoring tells.
func TestOptionalPlugins(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := server.Start(t, server.Options{Dir: dir, Config: `
		admin_socket: "admin", http: "127.0.0.1:-1"
		authorization { users: [ { user: ann, password: ann-secret } ] }
		auth: [ { driver: userpass }, { process: "./nobody", required: false } ]
		transforms: [ { name: prefix, process: "./plugin", required: false, on_error: pass,
			config: { tenant: acme }, on: publish, subjects: "orders.>", emit: ">" } ]`})
	nc := natsgo.Connect(t, s.URL("ann:ann-secret"))
	if nc, err := nats.Connect(s.URL("carol:secret"), nats.Timeout(server.Patience)); err == nil {
		nc.Close()
		t.Error("carol was let in without the plugin")
	} else if !strings.Contains(err.Error(), "Authentication Unavailable") {
		t.Error(err)
	}
	all := natsgo.Subscribe(t, nc, ">")
	natsgo.Publish(t, nc, "orders.1", "a")
	natsgo.Expect(t, all, "orders.1", "a")

	address := strings.Fields(s.WaitFor("Starting http monitor on ").Text)
	url := "http://" + address[len(address)-1]
	type plugin struct {
		Name, Reason, State string
		Optional            bool
	}
	var shown struct{ Plugins []plugin }
	page(t, url+"/pluginz", &shown)
	if len(shown.Plugins) != 2 || shown.Plugins[1].State != "restarting" || !shown.Plugins[1].Optional || !strings.Contains(shown.Plugins[1].Reason, "no such file") {
		t.Errorf("pluginz shows %+v", shown)
	}
	var health struct {
		Status string
		Absent []plugin `json:"absent_plugins"`
	}
	page(t, url+"/healthz", &health)
	if health.Status != "ok" || len(health.Absent) != 2 || health.Absent[0].Name != "auth/nobody" || health.Absent[1].Name != "transform/prefix" {
		t.Errorf("healthz shows %+v", health)
	}

	// It is asked for, so now it is an error that it is not there.
	if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "prefix"); ok || !strings.Contains(output, "no such file") {
		t.Errorf("reload prints\n%s", output)
	}
	script(t, dir, "tenant")
	if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "prefix"); !ok {
		t.Errorf("reload prints\n%s", output)
	}
	natsgo.Publish(t, nc, "orders.2", "b")
	natsgo.Expect(t, all, "ACME.orders.2", "b")
}
