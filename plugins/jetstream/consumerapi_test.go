package jetstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestConsumerCalls(t *testing.T) {
	t.Parallel()
	serve := func(t *testing.T) client { return startStream(t, `{"name":"S","subjects":["s.>"]}`) }
	t.Run("spec 06 #44 info and delete reject a non-empty body", func(t *testing.T) {
		c := serve(t)
		c.consumer("C", "")
		for _, verb := range []string{"INFO", "DELETE"} {
			for _, body := range []string{"[]", "null", `{"a":1}`, "x"} {
				c.refused("CONSUMER."+verb+".S.C", body, api.ErrNotEmptyRequest)
			}
		}
		var r api.ConsumerResponse
		if c.call("CONSUMER.INFO.S.C", " { } ", &r); r.Error != nil {
			t.Error(r.Error)
		}
		c.refused("CONSUMER.INFO.T.C", "", api.ErrStreamNotFound)
		c.refused("CONSUMER.INFO.S.D", "", api.ErrConsumerNotFound)
	})
	t.Run("spec 06 #45 names and list are sorted and paged", func(t *testing.T) {
		c := serve(t)
		for i := range 300 {
			c.consumer(fmt.Sprintf("c%03d", 299-i), `"inactive_threshold":3600000000000`)
		}
		c.consumer("hidden", `"direct":true,"deliver_subject":"to.me"`)
		for body, want := range map[string]api.Page{
			"": {Total: 300, Limit: 1024}, `{"offset":290}`: {Total: 300, Offset: 290, Limit: 1024}, "x": {Total: 300,
				Limit: 1024},
			`{"offset":-5}`: {Total: 300, Limit: 1024}, `{"offset":301}`: {Total: 300, Offset: 300, Limit: 1024},
		} {
			var names api.ConsumerNamesResponse
			c.call("CONSUMER.NAMES.S", body, &names)
			if names.Page != want || len(names.Consumers) != 300-want.Offset {
				t.Errorf("%s: %+v, %d names", body, names.Page, len(names.Consumers))
			}
			for i, name := range names.Consumers {
				if name != fmt.Sprintf("c%03d", want.Offset+i) {
					t.Fatalf("%s: name %d is %s", body, i, name)
				}
			}
		}
		var list api.ConsumerListResponse
		c.call("CONSUMER.LIST.S", `{"offset":10}`, &list)
		if want := (api.Page{Total: 300, Offset: 10, Limit: 256}); list.Page != want || len(list.Consumers) != 256 ||
			list.Consumers[0].Name != "c010" {
			t.Errorf("%+v, %d infos", list.Page, len(list.Consumers))
		}
	})
	t.Run("spec 06 #46 second delete gives 10014", func(t *testing.T) {
		c := serve(t)
		c.consumer("C", "")
		var r api.SuccessResponse
		if c.call("CONSUMER.DELETE.S.C", "", &r); r.Error != nil || !r.Success {
			t.Errorf("%+v", r)
		}
		c.refused("CONSUMER.DELETE.S.C", "", api.ErrConsumerNotFound)
	})
	t.Run("spec 06 #47 optional info fields are omitted", func(t *testing.T) {
		c := serve(t)
		c.consumer("C", "")
		var r map[string]any
		c.call("CONSUMER.INFO.S.C", "", &r)
		for _, name := range []string{"push_bound", "paused", "pause_remaining", "priority_groups", "cluster",
			"error"} {
			if _, ok := r[name]; ok {
				t.Errorf("%s is there", name)
			}
		}
		for _, name := range []string{"num_waiting", "num_pending", "num_ack_pending", "num_redelivered", "delivered",
			"ack_floor", "ts", "created"} {
			if _, ok := r[name]; !ok {
				t.Errorf("%s is missing", name)
			}
		}
	})
	t.Run("spec 06 #54 leader stepdown needs a cluster", func(t *testing.T) {
		serve(t).refused("CONSUMER.LEADER.STEPDOWN.S.C", "", api.ErrClusterRequired)
	})
}

func TestConsumerPause(t *testing.T) {
	t.Parallel()
	pause := func(c client, body string) (r api.ConsumerPauseResponse) {
		c.Helper()
		c.call("CONSUMER.PAUSE.S.C", body, &r)
		if r.Error != nil {
			c.Fatal(r.Error)
		}
		return r
	}
	until := func(d time.Duration) string {
		return fmt.Sprintf(`{"pause_until":%q}`, time.Now().Add(d).Format(time.RFC3339Nano))
	}
	t.Run("spec 06 #48 pause stops delivery until the deadline", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(2)...)
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","ack_wait":100000000,"max_ack_pending":1`)
		in := c.pull("C", "100")
		in.expect("s.1")
		end := manual.Now().Add(500 * time.Millisecond)
		if r := pause(c, fmt.Sprintf(`{"pause_until":%q}`, end.Format(time.RFC3339Nano))); !r.Paused ||
			r.PauseRemaining <= 0 {
			t.Errorf("%+v", r)
		}
		if i := c.info("C"); !i.Paused || i.PauseRemaining <= 0 {
			t.Errorf("%+v", i)
		}
		if again := line(in.advanceUntilNext(manual)); again != "s.1" || manual.Now().Before(end) {
			t.Errorf("%q came %v before the end of the pause", again, end.Sub(manual.Now()))
		}
	})
	t.Run("spec 06 #49 empty pause request resumes", func(t *testing.T) {
		c, in := pulled(t, 0, `"ack_policy":"explicit"`)
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.PAUSE.S.C")
		for _, body := range []string{"", "{}", "x"} {
			pause(c, until(time.Hour))
			if m := advisories.next(); len(m.Data) == 0 {
				t.Error("nothing was told")
			}
			if r := pause(c, body); r.Paused || !r.PauseUntil.IsZero() || r.PauseRemaining != 0 {
				t.Errorf("%q: %+v", body, r)
			}
			c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.consumer_pause",
				map[string]any{"paused": false, "pause_until": "0001-01-01T00:00:00Z"})
		}
		c.store("s.1")
		in.expect("s.1")
	})
	t.Run("spec 06 #50 paused consumer keeps heartbeats and expiry", func(t *testing.T) {
		_, c := startManualStream(t)
		c.store("s.1")
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","pause_until":"2200-01-01T00:00:00Z"`)
		in := c.pull("C", `{"expires":450000000,"idle_heartbeat":200000000}`)
		c.await("the request to wait", 0, func() bool { return c.info("C").NumWaiting == 1 })
		for _, want := range []string{"100 Idle Heartbeat 0 0", "100 Idle Heartbeat 0 0", "408 Request Timeout 1 0"} {
			c.clock.Advance(210 * time.Millisecond)
			c.info("C") // makes the consumer look at the clock
			in.expect(want)
		}
		c.pull("C", `{"no_wait":true}`).expect("404 No Messages")
		c.consumer("P", `"deliver_subject":"to.me","idle_heartbeat":100000000,"pause_until":"2200-01-01T00:00:00Z"`)
		c.listen("to.me").expectAdvancing("100 Idle Heartbeat 0 0", "100 Idle Heartbeat 0 0")
	})
}

func TestConsumerReset(t *testing.T) {
	t.Parallel()
	reset := func(c client, body string, want uint64) {
		c.Helper()
		var r api.ConsumerResetResponse
		c.call("CONSUMER.RESET.S.C", body, &r)
		if r.Error != nil || r.Sequence != want || r.Delivered.Consumer != 0 || r.Delivered.Stream != want-1 ||
			r.AckFloor.Stream != want-1 || r.NumAckPending != 0 {
			c.Errorf("%s: %+v %+v", body, r.Response, r.ConsumerInfo)
		}
	}
	t.Run("spec 06 #51 reset returns to the ack floor", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(5)...)
		c.consumer("C", `"ack_policy":"explicit"`)
		in := c.pull("C", "4")
		c.ack(in.expect("s.1"), "")
		in.expect("s.2", "s.3", "s.4")
		reset(c, "", 2)
		if p := metadata(t, c.pull("C", "").expect("s.2")); p.ConsumerSeq != 1 || p.Deliveries != 1 {
			t.Errorf("%+v", p)
		}
	})
	t.Run("giving up is activity, and a reset forgets all of that", func(t *testing.T) {
		const config = `"ack_policy":"explicit"`
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1")
		c.consumer("C", config)
		c.ack(c.pull("C", "").expect("s.1"), "+TERM")
		c.store("s.2") // behind the answer
		if i := c.consumer("C", config); i.AckFloor.LastActive.IsZero() {
			t.Errorf("%+v", i.AckFloor)
		}
		reset(c, "", 2)
		if i := c.consumer("C", config); !i.AckFloor.LastActive.IsZero() || !i.Delivered.LastActive.IsZero() {
			t.Errorf("%+v, %+v", i.AckFloor, i.Delivered)
		}
	})
	t.Run("spec 06 #52 reset to a sequence obeys the policy", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(5)...)
		c.consumer("C", "")
		reset(c, `{"seq":4}`, 4)
		reset(c, `{"seq":40}`, 40)
		refused := func(config, body, text string) {
			t.Helper()
			c.consumer("D", config)
			var r api.ConsumerResetResponse
			if c.call("CONSUMER.RESET.S.D", body, &r); r.Error == nil ||
				r.Error.Code != api.ErrConsumerInvalidReset.Code || r.Error.Description != text || r.Sequence != 0 {
				t.Errorf("%s: %+v", config, r.Response)
			}
			c.call("CONSUMER.DELETE.S.D", "", &r)
		}
		refused(`"deliver_policy":"by_start_sequence","opt_start_seq":3`, `{"seq":2}`, "invalid reset: below start seq")
		refused(fmt.Sprintf(`"deliver_policy":"by_start_time","opt_start_time":%q`,
			time.Now().Add(time.Hour).Format(time.RFC3339)), `{"seq":2}`, "invalid reset: below start time")
		refused(`"deliver_policy":"new"`, `{"seq":2}`, "invalid reset: not allowed")
	})
}

func TestConsumerUnpin(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #53 unpin validates its request", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.consumer("C", `"priority_policy":"pinned_client","priority_groups":["a"]`)
		c.refused("CONSUMER.UNPIN.S.C", "", api.ErrInvalidJSON)
		c.refused("CONSUMER.UNPIN.S.C", "{}", api.ErrInvalidJSON)
		c.refused("CONSUMER.UNPIN.S.C", `{"group":"a b"}`, api.ErrConsumerInvalidGroupName)
		c.refused("CONSUMER.UNPIN.T.C", `{"group":"a"}`, api.ErrStreamNotFound)
		c.refused("CONSUMER.UNPIN.S.D", `{"group":"a"}`, api.ErrConsumerNotFound)
		c.refused("CONSUMER.UNPIN.S.C", `{"group":"b"}`, api.ErrConsumerInvalidPriorityGroup)
		var r api.Response
		if c.call("CONSUMER.UNPIN.S.C", `{"group":"a"}`, &r); r.Error != nil {
			t.Error(r.Error)
		}
	})
}
