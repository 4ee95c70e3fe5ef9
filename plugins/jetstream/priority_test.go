package jetstream

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

func TestPriorities(t *testing.T) {
	t.Parallel()
	serve := func(t *testing.T, policy string, messages int) client {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(messages)...)
		c.consumer("C", `"ack_policy":"explicit","priority_groups":["a"],"priority_policy":"`+policy+`"`)
		return c
	}
	t.Run("spec 06 #104 priority group checks give their statuses", func(t *testing.T) {
		overflow, pinned := serve(t, "overflow", 3), serve(t, "pinned_client", 3)
		overflow.consumer("none", "")
		const bad = "400 Bad Request - "
		for _, c := range []struct {
			client
			name, body, want string
		}{
			{overflow, "none", `{"min_pending":1}`, bad + "Not a Overflow Priority consumer"},
			{pinned, "C", `{"min_ack_pending":1,"group":"a"}`, bad + "Not a Overflow Priority consumer"},
			{overflow, "C", `{"id":"x","group":"a"}`, bad + "Not a Pinned Client Priority consumer"},
			{overflow, "C", `{"priority":10,"group":"a"}`, bad + "Priority must be between 0 and 9"},
			{overflow, "C", `{}`, bad + "Priority Group missing"},
			{overflow, "C", `{"group":"b"}`, bad + "Invalid Priority Group"},
			{overflow, "none", `{"group":"b","priority":3}`, "s.1"},
			{overflow, "C", "", "s.1"},
			{overflow, "C", "1", "s.2"},
		} {
			c.pull(c.name, c.body).expect(c.want)
		}
	})
	t.Run("spec 06 #105 overflow serves only above a minimum", func(t *testing.T) {
		c := serve(t, "overflow", 4)
		c.pull("C", `{"group":"a","no_wait":true,"min_pending":9}`).expect("404 No Messages")
		patient := c.pull("C", `{"group":"a","batch":9,"min_pending":3}`)
		patient.expect("s.1", "s.2")
		patient.nothing()
		busy := c.pull("C", `{"group":"a","batch":9,"min_ack_pending":3}`)
		busy.nothing()
		c.pull("C", `{"group":"a"}`).expect("s.3")
		busy.expect("s.4")
		c.store("s.5", "s.6")
		busy.expect("s.5", "s.6")
	})
	t.Run("spec 06 #106 pinned client gets all messages", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.consumer("C", `"ack_policy":"explicit","priority_groups":["a"],"priority_policy":"pinned_client"`)
		first, second := c.pull("C", `{"group":"a","batch":5}`), c.pull("C",
			`{"group":"a","batch":5,"expires":20000000000,"idle_heartbeat":200000000}`)
		c.awaitWaiting("C", 2)
		c.store("s.1", "s.2", "s.3")
		id := first.expect("s.1").Header.Get("Nats-Pin-Id")
		if len(id) != 22 {
			t.Errorf("pinned as %q", id)
		}
		for _, want := range []string{"s.2", "s.3"} {
			if got := first.expect(want).Header.Get("Nats-Pin-Id"); got != id {
				t.Errorf("%s is for %q", want, got)
			}
		}
		runClock(t, manual)
		second.expect("100 Idle Heartbeat 3 3")
		c.pull("C", `{"group":"a","no_wait":true}`).expect("404 No Messages")
		if g := c.info("C").PriorityGroups; len(g) != 1 || g[0].Group != "a" || g[0].PinnedClientID != id ||
			time.Since(g[0].Pinned) > time.Hour {
			t.Errorf("%+v", g)
		}
	})
	t.Run("spec 06 #107 wrong pin id gets 423", func(t *testing.T) {
		c := serve(t, "pinned_client", 1)
		old := c.pull("C", `{"group":"a","batch":5,"id":"old"}`)
		old.expect("423 Nats-Wrong-Pin-Id 5 0")
		c.pull("C", `{"group":"a","batch":5}`).expect("s.1")
		c.pull("C", `{"group":"a","id":"other"}`).expect("423 Nats-Pin-Id mismatch")
	})
	t.Run("spec 06 #108 pin is extended and times out", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(9)...)
		c.consumer("C",
			`"ack_policy":"explicit","priority_groups":["a"],"priority_policy":"pinned_client","priority_timeout":500000000`)
		pinned := c.listen("$JS.EVENT.ADVISORY.CONSUMER.PINNED.S.C")
		unpinned := c.listen("$JS.EVENT.ADVISORY.CONSUMER.UNPINNED.S.C")
		in := c.pull("C", `{"group":"a"}`)
		id := in.next().Header.Get("Nats-Pin-Id")
		c.wantAdvisory(pinned, "io.nats.jetstream.advisory.v1.consumer_group_pinned",
			map[string]any{"account": "$G", "group": "a", "pinned_id": id})
		manual.Advance(250 * time.Millisecond)
		in.pull("C", `{"group":"a","id":"`+id+`"}`)
		in.next()
		standby := c.pull("C", `{"group":"a"}`)
		c.awaitWaiting("C", 1)
		manual.Advance(499 * time.Millisecond)
		if g := c.info("C").PriorityGroups; g[0].PinnedClientID != id {
			t.Errorf("the pin was not extended: %+v", g)
		}
		manual.Advance(time.Millisecond) // and no further, or the standby's pin could time out too
		c.info("C")                      // makes the consumer look at the clock
		standby.next()
		c.wantAdvisory(unpinned, "io.nats.jetstream.advisory.v1.consumer_group_unpinned",
			map[string]any{"account": "$G", "group": "a", "reason": "timeout"})
		var r api.Response
		c.call("CONSUMER.UNPIN.S.C", `{"group":"a"}`, &r)
		c.wantAdvisory(unpinned, "io.nats.jetstream.advisory.v1.consumer_group_unpinned",
			map[string]any{"account": "$G", "group": "a", "reason": "admin"})
		if g := c.info("C").PriorityGroups; g[0].PinnedClientID != "" || !g[0].Pinned.IsZero() {
			t.Errorf("%+v", g)
		}
	})
	t.Run("spec 06 #109 lower priority numbers are served first", func(t *testing.T) {
		c := serve(t, "prioritized", 0)
		late, a, b := c.pull("C", `{"group":"a","batch":2,"priority":3}`), c.pull("C",
			`{"group":"a","batch":2}`), c.pull("C", `{"group":"a","batch":2}`)
		c.awaitWaiting("C", 3)
		c.store(subjects(6)...)
		a.expect("s.1", "s.3")
		b.expect("s.2", "s.4")
		late.expect("s.5", "s.6")
	})
}

func TestEndOfAPin(t *testing.T) {
	t.Parallel()
	const pinned = `"durable_name":"C","priority_groups":["a"],"priority_policy":"pinned_client"`
	t.Run("with the policy", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1", "s.2")
		c.consumer("C", pinned)
		c.pull("C", `{"group":"a"}`).expect("s.1")
		c.consumer("C", `"durable_name":"C"`)
		if id := c.pull("C", "").expect("s.2").Header.Get(wire.HeaderPinID); id != "" {
			t.Errorf("%s is still pinned", id)
		}
	})
	t.Run("while nothing else happens", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1")
		c.consumer("C", pinned+`,"priority_timeout":50000000`)
		unpinned := c.listen(wire.AdvisoryPrefix + "CONSUMER.UNPINNED.S.C")
		c.pull("C", `{"group":"a"}`).expect("s.1")
		unpinned.next()
	})
}
