//go:build integration

package monitoring

import (
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const administeredStreams = `server_name: n1
jetstream { store_dir: data }
accounts {
  $SYS { users: [ {user: sys, password: p} ] }
  A { jetstream: enabled, users: [ {user: ann, password: p} ] }
}`

// What the tool of NATS does where there are streams.
func TestToolsOfStreams(t *testing.T) {
	t.Parallel()
	s, admin := administer(t, administeredStreams)
	ann := as(t, s, "ann")
	if _, err := ann.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), natsgo.Patience); err != nil {
		t.Fatal(err)
	}
	t.Run("spec 04 #105 nats server commands work", func(t *testing.T) {
		has(t, data(t, admin, toAll+"JSZ", `{"accounts":true,"streams":true,"consumer":true,"config":true}`), "account_details streams consumers api total")
		for _, args := range [][]string{
			{"server", "report", "jetstream"}, {"server", "request", "jetstream"}, {"server", "request", "jetstream-health"}, {"server", "list"}, {"server", "stream-check"},
			{"server", "consumer-check"}, {"server", "account", "info", "A"},
		} {
			tool(t, s, "sys", args...)
		}
		tool(t, s, "ann", "server", "check", "jetstream")
		tool(t, s, "ann", "server", "check", "stream", "--stream", "S")
	})
	t.Run("spec 04 #106 nats account commands work for ordinary users", func(t *testing.T) {
		tool(t, s, "ann", "account", "info")
	})
	t.Run("spec 04 #107 nats watch and events and top get live data", func(t *testing.T) {
		events := follow(t, ann, "$JS.EVENT.ADVISORY.>", "$JS.EVENT.METRIC.>")
		if _, err := ann.Request("$JS.API.STREAM.INFO.S", nil, natsgo.Patience); err != nil {
			t.Fatal(err)
		}
		if e := events(); e.Object["type"] != "io.nats.jetstream.advisory.v1.api_audit" {
			t.Errorf("event %v", e)
		}
		has(t, member(t, ask(t, admin, "$SYS.REQ.SERVER.PING", ""), "statsz"), "jetstream")
	})
	t.Run("spec 04 #108 nats audit gathers and analyses", func(t *testing.T) {
		for name, body := range map[string]string{"EXPVARZ": "{}", "PROFILEZ": `{"name":"heap"}`} {
			data(t, admin, own(admin, name), body)
		}
		for _, name := range []string{"CONNZ", "INFO", "JSZ", "LEAFZ", "SUBSZ"} {
			data(t, admin, "$SYS.REQ.ACCOUNT.A."+name, "{}")
		}
		archive := filepath.Join(t.TempDir(), "audit.zip")
		// With streams the tool wants the name of a cluster, which a single server does not have.
		tool(t, s, "sys", "audit", "gather", "--output", archive, "--no-streams", "--no-server-profiles")
		tool(t, s, "sys", "audit", "analyze", archive)
	})
}
