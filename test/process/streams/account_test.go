//go:build integration

package streams

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestAccountLimits(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: streams + `accounts {
  FRESH { jetstream: enabled, users: [{user: fresh, password: p}] }
  ASKING { jetstream: enabled, users: [{user: asking, password: p}] }
  FEW { jetstream { max_streams: 1, max_consumers: 5 }, users: [{user: few, password: p}] }
  ROOM { jetstream { max_file: 1000, max_mem: 200 }, users: [{user: room, password: p}] }
  SIZED { jetstream { max_bytes_required: true, disk_max_stream_bytes: 1000 }, users: [{user: sized, password: p}] }
}`})
	t.Run("spec 05 #19 info of a fresh account", func(t *testing.T) {
		d := connect(t, s, "fresh:p").done("INFO", "")
		d.has("memory", "0", "storage", "0", "streams", "0", "consumers", "0", "tiers", "", "domain", "", "api", `{"errors":0,"level":5,"total":0}`,
			"limits", `{"max_ack_pending":-1,"max_bytes_required":false,"max_consumers":-1,"max_memory":-1,"max_storage":-1,"max_streams":-1,`+
				`"memory_max_stream_bytes":-1,"storage_max_stream_bytes":-1}`)
	})
	t.Run("calls count once they are answered", func(t *testing.T) {
		c := connect(t, s, "asking:p")
		for n := 1; n < 200 && !t.Failed(); n += 2 {
			c.done("STREAM.NAMES", "")
			c.done("INFO", "").has("api", fmt.Sprintf(`{"errors":0,"level":5,"total":%d}`, n))
		}
	})
	t.Run("spec 05 #20 reserved storage sums max_bytes", func(t *testing.T) {
		c := connect(t, s, "fresh:p")
		c.create("A", `"max_bytes":100`)
		c.create("B", `"max_bytes":50`)
		c.create("C", "")
		c.create("M", `"max_bytes":7,"storage":"memory"`)
		c.done("INFO", "").has("reserved_storage", "150", "reserved_memory", "7", "streams", "4")
	})
	t.Run("spec 05 #21 max_streams is checked first", func(t *testing.T) {
		c := connect(t, s, "few:p")
		c.create("ONE", "")
		c.create("ONE", "")
		c.refused("STREAM.CREATE.TWO", `{"name":"TWO","max_age":1}`, 10027, "maximum number of streams reached")
	})
	t.Run("spec 05 #22 reservation beyond the account limit fails", func(t *testing.T) {
		c := connect(t, s, "room:p")
		c.create("A", `"max_bytes":600`)
		c.refused("STREAM.CREATE.B", `{"name":"B","max_bytes":401}`, 10047, "insufficient storage resources available")
		c.create("B", `"max_bytes":400`)
		c.refused("STREAM.UPDATE.B", `{"name":"B","max_bytes":401}`, 10047, "")
		c.refused("STREAM.CREATE.M", `{"name":"M","storage":"memory","max_bytes":201}`, 10028, "insufficient memory resources available")
		for _, name := range []string{"A", "B"} {
			c.done("STREAM.DELETE."+name, "")
		}
	})
	t.Run("spec 05 #23 publish beyond account memory fails", func(t *testing.T) {
		c := connect(t, s, "room:p")
		c.create("M", `"storage":"memory"`)
		c.stored("M", "0123456789")
		ack := c.publish("M", string(make([]byte, 180)))
		ack.isError(10002, "resource limits exceeded for account")
		ack.has("seq", "0", "stream", "M")
		c.done("STREAM.PURGE.M", "")
		c.stored("M", string(make([]byte, 150)))
	})
	t.Run("spec 05 #25 account rules for max_bytes", func(t *testing.T) {
		c := connect(t, s, "sized:p")
		c.refused("STREAM.CREATE.S", `{"name":"S"}`, 10113, "account requires a stream config to have max bytes set")
		c.refused("STREAM.CREATE.S", `{"name":"S","max_bytes":1001}`, 10122, "stream max bytes exceeds account limit max stream bytes")
		c.create("S", `"max_bytes":1000`)
	})
	t.Run("spec 05 #26 max_consumers beyond the account limit fails", func(t *testing.T) {
		connect(t, s, "few:p").refused("STREAM.UPDATE.ONE", `{"name":"ONE","max_consumers":6}`, 10026, "maximum consumers limit reached")
	})
}

func TestServerLimits(t *testing.T) {
	t.Parallel()
	_, c := start(t, "jetstream { store_dir: data, max_mem: 1000, max_file: 1000 }")
	t.Run("spec 05 #24 publish beyond the server limit fails", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "")
		c.stored("S", string(make([]byte, 900)))
		c.stored("S", string(make([]byte, 900)))
		c.publish("S", "x").isError(10023, "insufficient resources")
		c.done("STREAM.PURGE.S", "")
		c.stored("S", "x")
	})
	t.Run("reservations", func(t *testing.T) {
		c := c.in(t)
		c.create("A", `"max_bytes":700`)
		c.refused("STREAM.CREATE.B", `{"name":"B","max_bytes":301}`, 10047, "")
		c.refused("STREAM.CREATE.B", `{"name":"B","max_bytes":1001,"storage":"memory"}`, 10028, "")
	})
}
