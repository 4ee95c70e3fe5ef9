//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The two ways to copy stream A, by the member of the configuration that asks for them.
var copyKinds = map[string]string{"sources": `"sources":[{"name":"A"}]`, "mirror": `"mirror":{"name":"A"}`}

func eachCopyKind(t *testing.T, test func(t *testing.T, c *client, copies string)) {
	t.Parallel()
	for name, copies := range copyKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serve(t)
			c.create("A", `"subjects":["a.>"],"allow_rollup_hdrs":true,"allow_msg_ttl":true`)
			test(t, c, copies)
		})
	}
}

// state returns a member of a stream's state.
func (c *client) state(stream, member string) string {
	c.Helper()
	return c.done("STREAM.INFO."+stream, "").get("state/" + member)
}

// reaches waits until a stream has stored a sequence.
func (c *client) reaches(t *testing.T, stream, seq string) {
	t.Helper()
	until(t, stream+" has reached "+seq, func() bool { return c.state(stream, "last_seq") == seq })
}

// copying returns the info about the mirror or the only source of a stream.
func (c *client) copying(stream string) document {
	c.Helper()
	info := c.done("STREAM.INFO."+stream, "")
	return document{c.TB, info.get("mirror") + strings.Trim(info.get("sources"), "[]")}
}

// stalls waits until a stream reports that an error keeps it from copying a number of messages.
func (c *client) stalls(t *testing.T, stream, code, lag string) {
	t.Helper()
	until(t, stream+" lags by "+lag+" with error "+code, func() bool {
		d := c.copying(stream)
		return d.get("lag") == lag && d.get("error/err_code") == code
	})
}

func TestCopiedHeadersActOnlyWhereAllowed(t *testing.T) {
	eachCopyKind(t, func(t *testing.T, c *client, copies string) {
		destinations := map[string]struct{ settings, left string }{
			"PLAIN":   {``, "5"},
			"ROLLUPS": {`,"allow_rollup_hdrs":true`, "4"},
			"TTLS":    {`,"allow_msg_ttl":true`, "3"},
			"BOTH":    {`,"allow_rollup_hdrs":true,"allow_msg_ttl":true`, "1"},
		}
		c.stored("a.rolled", "")
		c.stored("a.marked", "")
		for name, d := range destinations {
			c.create(name, copies+d.settings)
		}
		for name := range destinations {
			c.reaches(t, name, "2")
		}
		c.stored("a.rolled", "", "Nats-Rollup: sub")
		c.stored("a.marked", "", "Nats-Marker-Reason: MaxAge", "Nats-Rollup: sub", "Nats-TTL: 1")
		c.stored("a.brief", "", "Nats-TTL: 1")
		// Those with TTLs come first: they show that the time is over.
		for _, name := range []string{"BOTH", "TTLS", "ROLLUPS", "PLAIN"} {
			c.reaches(t, name, "5")
			c.holds(t, name, destinations[name].left)
		}
		c.stored("a.all", "", "Nats-Rollup: all")
		for name, left := range map[string]string{"PLAIN": "6", "ROLLUPS": "1", "TTLS": "4", "BOTH": "1"} {
			c.reaches(t, name, "6")
			c.done("STREAM.INFO."+name, "").has("state/messages", left)
		}
	})
}

func TestCopiesPassTheDestinationsSubjectTransform(t *testing.T) {
	eachCopyKind(t, func(t *testing.T, c *client, copies string) {
		c.stored("a.x", "")
		c.create("D", copies+`,"subject_transform":{"src":"a.>","dest":"d.>"}`)
		c.reaches(t, "D", "1")
		c.done("STREAM.MSG.GET.D", `{"seq":1}`).has("message/subject", "d.x")
	})
}

func TestRefusedCopiesShowAsLagAndAreRetried(t *testing.T) {
	eachCopyKind(t, func(t *testing.T, c *client, copies string) {
		c.stored("a.x", "")
		c.stored("a.x", strings.Repeat("x", 300))
		c.stored("a.x", "")
		c.create("FULL", copies+`,"max_msgs":1,"discard":"new"`)
		c.create("SMALL", copies+`,"max_msg_size":200`)
		for name, code := range map[string]string{"FULL": "10077", "SMALL": "10054"} {
			c.stalls(t, name, code, "2")
			c.done("STREAM.INFO."+name, "").has("state/last_seq", "1")
			c.done("STREAM.UPDATE."+name, `{"name":"`+name+`",`+copies+`}`)
		}
		for _, name := range []string{"FULL", "SMALL"} {
			c.holds(t, name, "3")
			until(t, name+" has caught up", func() bool { return c.copying(name).get("lag") == "0" })
			c.copying(name).has("error", "")
		}
	})
}

func TestSealedStreamTakesNoCopies(t *testing.T) {
	eachCopyKind(t, func(t *testing.T, c *client, copies string) {
		c.stored("a.x", "")
		c.create("D", copies+`,"allow_rollup_hdrs":true`)
		c.reaches(t, "D", "1")
		c.done("STREAM.UPDATE.D", `{"name":"D","sealed":true,`+copies+`}`)
		c.stored("a.x", "", "Nats-Rollup: all")
		c.stalls(t, "D", "10109", "1")
		c.done("STREAM.INFO.D", "").has("state/first_seq", "1", "state/last_seq", "1")
	})
}

func TestCounterTakesNoCopyWithoutIncrement(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("A", "")
	c.stored("A", "no counter")
	c.create("D", copyKinds["sources"]+`,"allow_msg_counter":true`)
	c.stalls(t, "D", "10169", "1")
	c.done("STREAM.INFO.D", "").has("state/messages", "0")
}

func TestServerLimitHoldsOnEveryRoute(t *testing.T) {
	t.Parallel()
	s, c := start(t, "jetstream { store_dir: data, max_memory_store: 2500 }\n")
	const memory = `"storage":"memory",`
	body := strings.Repeat("x", 1000)
	c.create("A", "")
	c.create("D", memory+copyKinds["sources"])
	c.create("M", memory+`"subjects":["m.*"],"allow_atomic":true,"allow_msg_schedules":true`)
	c.stored("m.schedule", "", "Nats-Schedule: @every 1s", "Nats-Schedule-Target: m.tick")

	burst := make([]pipelined, 5)
	for i := range burst {
		burst[i] = pipelined{subject: "m.burst", body: body}
	}
	for i, answer := range pipeline(t, s, burst...) {
		if refused := contains(answer, "10023"); refused != (i >= 3) {
			t.Errorf("message %d of the burst: %s", i+1, answer)
		}
	}
	c.publish("m.batch", body, "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: 1").isError(10023, "")
	c.stored("A", body)
	c.stalls(t, "D", "10023", "1")
	s.WaitFor("A scheduled message was not stored")
}

func TestScheduledMessageKeepsToTheMaximumSize(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("S", `"subjects":["s.*"],"allow_msg_schedules":true,"max_msg_size":300`)
	c.stored("s.source", strings.Repeat("x", 300))
	c.stored("s.schedule", "", "Nats-Schedule: @at "+time.Now().UTC().Format(time.RFC3339),
		"Nats-Schedule-Source: s.source", "Nats-Schedule-Target: s.target")
	s.WaitFor("message size exceeds maximum allowed")
	c.done("STREAM.INFO.S", "").has("state/last_seq", "2")
}

func TestNothingLeavesASealedStream(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	kinds := map[string]string{
		"TTL": `"allow_msg_ttl":true`, "QUEUE": `"retention":"workqueue"`, "INTEREST": `"retention":"interest"`,
		"LIMITED": `"allow_direct":true`,
	}
	c.create("CLOCK", `"allow_msg_ttl":true`)
	for name, settings := range kinds {
		c.create(name, settings)
		c.consumer(name, "C", "")
		c.stored(name, "")
		if name == "TTL" {
			c.stored(name, "", "Nats-TTL: 2")
			c.stored("CLOCK", "", "Nats-TTL: 2")
		} else {
			c.stored(name, "")
		}
		sealed := fmt.Sprintf(`{"name":%q,"sealed":true,"deny_delete":true,"deny_purge":true,%s`, name, settings)
		c.done("STREAM.UPDATE."+name, sealed+"}")
		if name == "LIMITED" {
			c.done("STREAM.UPDATE."+name, sealed+`,"max_msgs_per_subject":1}`)
		}
		c.next(name, "C", "+ACK")
		c.done("CONSUMER.DELETE."+name+".C", "")
	}
	c.holds(t, "CLOCK", "0")
	intact := func() {
		for name := range kinds {
			c.done("STREAM.INFO."+name, "").has("state/messages", "2")
		}
	}
	intact()
	s.Stop()
	_, c = startIn(t, dir)
	intact()
}

func TestSealedStreamIsRestoredWithItsOverdueMessages(t *testing.T) {
	t.Parallel()
	c := serve(t)
	content := archived(t, storedAgo(time.Hour, "S", "Nats-TTL: 1"), storedAgo(time.Hour, "S"))
	const sealed = `{"config":{"name":"S","sealed":true,"allow_msg_ttl":true,"retention":"interest"}}`
	c.restore("S", sealed, content).has("state/messages", "2")
	c.publish("S", "").isError(10109, "")
}
