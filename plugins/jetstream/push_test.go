package jetstream

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

func TestPush(t *testing.T) {
	t.Parallel()
	serve := func(t *testing.T, messages int, config string) client {
		_, c := startManualStream(t)
		c.store(subjects(messages)...)
		if config != "" {
			c.consumer("C", `"durable_name":"C","deliver_subject":"to.me"`+config)
		}
		return c
	}
	bound := func(c client, want bool) {
		c.Helper()
		c.await(fmt.Sprint("push_bound to be ", want), 0, func() bool { return c.info("C").PushBound == want })
	}
	t.Run("spec 06 #96 literal subscription activates push delivery", func(t *testing.T) {
		c := serve(t, 2, `,"ack_policy":"explicit"`)
		wild := c.listen("to.*")
		group, err := c.QueueSubscribeSync("to.me", "group")
		if err != nil {
			t.Fatal(err)
		}
		c.Flush()
		bound(c, false)
		wild.nothing()
		plain := c.listen("to.me")
		for _, in := range []inbox{wild, plain, {c, group}} {
			in.expect("s.1", "s.2")
		}
		bound(c, true)

		c.consumer("G", `"deliver_subject":"to.group","deliver_group":"group"`)
		c.listen("to.group")
		if _, err := c.QueueSubscribeSync("to.group", "other"); err != nil {
			t.Fatal(err)
		}
		c.Flush()
		if c.info("G").PushBound {
			t.Error("another group makes a consumer active")
		}
		member, err := c.QueueSubscribeSync("to.group", "group")
		if err != nil {
			t.Fatal(err)
		}
		inbox{c, member}.expect("s.1", "s.2")
	})
	t.Run("spec 06 #97 unsubscribe suspends push delivery", func(t *testing.T) {
		c := serve(t, 1, `,"ack_policy":"explicit","idle_heartbeat":100000000`)
		in := c.listen("to.me")
		in.expect("s.1")
		in.expectAdvancing("100 Idle Heartbeat 1 1")
		if err := in.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		bound(c, false)
		all := c.listen("to.>")
		c.store("s.2")
		c.clock.Advance(200 * time.Millisecond)
		c.info("C") // the consumer has run since
		all.nothing()
		c.listen("to.me").expect("s.2")
		c.wantState(2, 0, 2, 0)
	})
	t.Run("spec 06 #98 deliver subject changes only when unbound", func(t *testing.T) {
		c := serve(t, 3, `,"ack_policy":"explicit"`)
		in := c.listen("to.me")
		c.ack(in.expect("s.1"), "")
		in.expect("s.2", "s.3")
		const next = `{"stream_name":"S",` +
			`"config":{"durable_name":"C","ack_policy":"explicit","deliver_subject":"to.you"}}`
		c.refused("CONSUMER.CREATE.S.C", next, api.ErrConsumerNameExist)
		you := c.listen("to.you")
		if err := in.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		bound(c, false)
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","deliver_subject":"to.you"`)
		if p := metadata(t, you.expect("s.2")); p.Deliveries != 2 || p.ConsumerSeq != 4 {
			t.Errorf("%+v", p)
		}
		you.expect("s.3")
	})
	t.Run("spec 06 #99 idle heartbeats carry positions", func(t *testing.T) {
		c := serve(t, 1, `,"flow_control":true,"idle_heartbeat":100000000,"headers_only":false`)
		in := c.listen("to.me")
		in.expect("s.1")
		m := in.expectAdvancing("100 Idle Heartbeat 1 1", "100 Idle Heartbeat 1 1")
		if m.Header.Get(wire.HeaderStalled) != "" {
			t.Errorf("stalled: %v", m.Header)
		}
	})
	t.Run("spec 06 #101 reply to a stalled heartbeat resumes delivery", func(t *testing.T) {
		c := serve(t, 0, `,"flow_control":true,"idle_heartbeat":100000000`)
		body := make([]byte, 100<<10)
		for range 30 {
			if _, err := c.Request("s.1", body, timeout); err != nil {
				t.Fatal(err)
			}
		}
		in := c.listen("to.me")
		var request string
		messages := 0
		stalled := func() (at string) {
			for {
				var m *nats.Msg
				if messages < 21 { // they fill the window without any time passing
					m = in.next()
				} else {
					m = in.advanceUntilNext(c.clock)
				}
				switch {
				case len(m.Data) > 0:
					messages++
				case m.Reply != "":
					request = m.Reply
					if want := "100 FlowControl Request"; line(m) != want || messages != 11 {
						t.Errorf("%s after %d messages", line(m), messages)
					}
				case m.Header.Get(wire.HeaderStalled) != "":
					return m.Header.Get(wire.HeaderStalled)
				}
			}
		}
		if at := stalled(); at != request || messages != 21 {
			t.Errorf("stalled at %q after %d messages, asked at %q", at, messages, request)
		}
		if err := c.Publish("$JS.FC.S.C.none", nil); err != nil {
			t.Fatal(err)
		}
		if at := stalled(); at != request || messages != 21 {
			t.Errorf("a stale answer counted: %q and %d", at, messages)
		}
		if err := c.Publish(request, nil); err != nil {
			t.Fatal(err)
		}
		for messages < 30 {
			if m := in.next(); len(m.Data) > 0 {
				messages++
			}
		}
	})
	t.Run("spec 06 #103 rate limit and original replay pace delivery", func(t *testing.T) {
		c := serve(t, 0, "")
		body := make([]byte, 100<<10)
		for range 13 {
			if _, err := c.Request("s.1", body, timeout); err != nil {
				t.Fatal(err)
			}
		}
		c.consumer("C", `"deliver_subject":"to.me","rate_limit_bps":8192000`)
		begun := c.clock.Now()
		in := c.listen("to.me")
		for range 13 {
			in.advanceUntilNext(c.clock)
		}
		if elapsed := c.clock.Now().Sub(begun); elapsed < 250*time.Millisecond {
			t.Errorf("13 messages came within %v", elapsed)
		}

		c = serve(t, 1, "")
		c.clock.Advance(300 * time.Millisecond)
		c.store("s.2")
		c.consumer("C", `"deliver_subject":"to.me","replay_policy":"original"`)
		begun = c.clock.Now()
		c.listen("to.me").expectAdvancing("s.1", "s.2")
		if elapsed := c.clock.Now().Sub(begun); elapsed < 250*time.Millisecond {
			t.Errorf("it came after %v", elapsed)
		}
	})
}

func TestFlowControlAcks(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #102 flow_control policy acks through replies", func(t *testing.T) {
		_, c := startManualStream(t) // no heartbeat comes between the messages
		c.store(subjects(5)...)
		c.consumer("C", `"ack_policy":"flow_control","deliver_subject":"to.me","max_ack_pending":3`)
		in := c.listen("to.me")
		m := in.expect("s.1", "s.2", "s.3")
		if _, err := c.Request(m.Reply, nil, timeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("somebody listens to acknowledgements: %v", err)
		}
		request := in.expect("100 FlowControl Request")
		c.wantState(3, 0, 3, 0)
		answer := nats.Msg{Subject: request.Reply,
			Header: nats.Header{wire.HeaderLastConsumer: {"2"}, wire.HeaderLastStream: {"2"}}}
		if err := c.PublishMsg(&answer); err != nil {
			t.Fatal(err)
		}
		in.expect("s.4", "s.5", "100 FlowControl Request")
		c.wantState(3, 0, 5, 2)
	})
}
