//go:build integration

package streams

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const smallAccount = `accounts { A { jetstream { max_file: 1000, max_streams: 2 }, users: [{user: a, password: p}] } }`

func TestWhatGoesMakesRoomForOtherStreams(t *testing.T) {
	t.Parallel()
	c := connect(t, server.Start(t, server.Options{Config: streams + smallAccount}), "a:p")
	c.create("AGING", `"max_age":100000000`)
	c.create("WORK", `"retention":"workqueue"`)
	c.done("CONSUMER.CREATE.WORK.C", `{"stream_name":"WORK","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	c.stored("AGING", long("x", 800))
	c.holds(t, "AGING", "0")
	c.stored("WORK", long("x", 800))
	c.next("WORK", "C", "+ACK")
	c.holds(t, "WORK", "0")
	c.stored("AGING", long("x", 800))
}

func TestStreamsThatAreFoundCountOnce(t *testing.T) {
	t.Parallel()
	o := server.Options{Config: "jetstream { store_dir: data, max_file: 1000 }\n" + smallAccount, Dir: t.TempDir()}
	s := server.Start(t, o)
	c := connect(t, s, "a:p")
	c.create("FULL", "")
	c.create("OTHER", "")
	c.stored("FULL", long("x", 800))
	s.Kill()
	s = server.Start(t, o)
	c = connect(t, s, "a:p")
	c.publish("OTHER", long("x", 800)).isError(10002, "")
	s.Reload(strings.Replace(o.Config, "jetstream { max_file: 1000, max_streams: 2 },", "", 1))
	c.refused("INFO", "", 10039, "")
	s.Reload(o.Config)
	c.stored("OTHER", "x")
}

func TestReservations(t *testing.T) {
	t.Parallel()
	_, c := start(t, "jetstream { store_dir: data, max_file: 1000 }")
	c.create("S", `"max_bytes":600`)
	c.create("S", `"max_bytes":600`)
	c.refused("STREAM.CREATE.ALL", `{"name":"ALL","max_bytes":9223372036854775807}`, 10047, "")
}

func TestLimitBelowWhatIsStored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("S", "")
	c.stored("S", long("x", 2000))
	s.Stop()
	s = server.Start(t, server.Options{Config: `http: "127.0.0.1:-1", jetstream { store_dir: data, max_file: 1000 }`, Dir: dir})
	c = connect(t, s, "")
	const reason = "streams hold 2031 bytes, more than max_file allows"
	document{t, web.Of(s, t).Get("/healthz").Body}.has("warnings", `[{"error":"`+reason+`","type":"JETSTREAM"}]`)
	c.publish("S", "x").isError(10023, "")
	s.WaitFor(reason)
	c.done("STREAM.PURGE.S", "").has("purged", "1")
	c.stored("S", "x")
}
