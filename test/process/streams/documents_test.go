//go:build integration

package streams

import (
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// Accounts that documents describe have streams as these say, also after they were changed.
func TestDocumentedAccounts(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a, b, none := r.Account("tiers"), r.Account("flat"), r.Account("none")
	a.Claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {DiskStorage: 1000, MemoryStorage: 500, Streams: 2, Consumer: 3}}
	b.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: 0, Streams: -1, Consumer: -1}
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: data }\n" + r.Config("{ type: full, dir: jwts }", r.System, a, b, none)})
	as := func(a *realm.Account) *client {
		return &client{t, natsgo.Connect(t, s.URL(""), a.User().Option())}
	}
	t.Run("spec 05 #27 JWT tiers set the limits", func(t *testing.T) {
		c := as(a).in(t)
		c.create("S", `"max_bytes":300`)
		d := c.done("INFO", "")
		d.has("limits", `{"max_ack_pending":0,"max_bytes_required":false,"max_consumers":0,"max_memory":0,"max_storage":0,"max_streams":0,`+
			`"memory_max_stream_bytes":0,"storage_max_stream_bytes":0}`,
			"tiers/R1/limits/max_storage", "1000", "tiers/R1/limits/max_streams", "2", "tiers/R1/streams", "1", "tiers/R1/reserved_storage", "300")
		c.refused("STREAM.CREATE.X", `{"name":"X","num_replicas":5}`, 10120, "no JetStream default or applicable tiered limit present")
		c.refused("STREAM.CREATE.X", `{"name":"X","max_bytes":701}`, 10047, "")
	})
	t.Run("flat limits", func(t *testing.T) {
		c := as(b).in(t)
		c.done("INFO", "").has("limits/max_storage", "-1", "limits/max_memory", "0", "tiers", "")
		c.refused("STREAM.CREATE.X", `{"name":"X","storage":"memory"}`, 10028, "")
		c.create("S", "")
		c.stored("S", "x")
	})
	t.Run("changes", func(t *testing.T) {
		c := as(none).in(t)
		c.refused("INFO", "", 10039, "")
		admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
		push := func(a *realm.Account) {
			t.Helper()
			if _, err := admin.Request("$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", []byte(a.JWT()), natsgo.Patience); err != nil {
				t.Fatal(err)
			}
		}
		none.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: 1000, Streams: 1}
		push(none)
		c.create("S", "")
		c.stored("S", "x")
		none.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{}
		push(none)
		c.refused("INFO", "", 10039, "")
		c.nobody("S", "x")
		none.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: 2000, Streams: 1}
		push(none)
		c.done("STREAM.INFO.S", "").has("state/messages", "1")
		if seq := c.stored("S", "x"); seq != "2" {
			t.Errorf("sequence %s", seq)
		}
	})
}
