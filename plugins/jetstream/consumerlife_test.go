package jetstream

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// goes waits until consumer C of stream S is deleted.
func (c client) goes() {
	c.Helper()
	for begun := time.Now(); time.Since(begun) < timeout; time.Sleep(10 * time.Millisecond) {
		var r api.ConsumerNamesResponse
		if c.call("CONSUMER.NAMES.S", "", &r); r.Total == 0 {
			return
		}
	}
	c.Fatal("the consumer stays")
}

// wantAfter wants consumer C to be deleted, and no sooner than least after begun.
func (c client) wantAfter(begun time.Time, least time.Duration) {
	c.Helper()
	c.goes()
	if took := time.Since(begun); took < least {
		c.Errorf("it was gone after %v", took)
	}
}

func TestInactivity(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #110 push ephemeral expires without interest", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.DELETED.S.C")
		in := c.listen("to.me")
		c.consumer("C", `"deliver_subject":"to.me","inactive_threshold":300000000`)
		c.store("s.1")
		in.expect("s.1")
		time.Sleep(500 * time.Millisecond)
		c.info("C")
		begun := time.Now()
		if err := in.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		c.wantAfter(begun, 250*time.Millisecond)
		c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.consumer_action", map[string]any{"action": "delete"})
	})
	t.Run("spec 06 #111 pull consumer expires without requests", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.consumer("C", `"ack_policy":"explicit","inactive_threshold":300000000,"ack_wait":400000000`)
		in := c.pull("C", "")
		for deadline := time.Now().Add(timeout); c.info("C").NumWaiting == 0; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the pull request is not waiting")
			}
		}
		runClock(t, manual)
		time.Sleep(500 * time.Millisecond)
		begun := time.Now()
		c.store("s.1")
		in.expect("s.1")
		c.wantAfter(begun, 600*time.Millisecond)
	})
	t.Run("the threshold counts from the end of an ack wait that is over", func(t *testing.T) {
		_, c := startManualStream(t)
		c.store("s.1")
		c.consumer("C", `"ack_policy":"explicit","inactive_threshold":300000000,"ack_wait":400000000`)
		c.pull("C", "").expect("s.1")
		c.clock.Advance(699 * time.Millisecond)
		for range 20 { // each makes the consumer look at the clock
			c.info("C")
		}
		runClock(t, c.clock)
		c.goes()
	})
	t.Run("spec 06 #112 durables expire only with a threshold", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.consumer("durable", `"durable_name":"durable"`)
		c.consumer("C", `"durable_name":"C","inactive_threshold":200000000`)
		for c.info("durable"); ; time.Sleep(20 * time.Millisecond) {
			var r api.ConsumerNamesResponse
			if c.call("CONSUMER.NAMES.S", "", &r); r.Total == 1 && r.Consumers[0] == "durable" {
				return
			}
		}
	})
}

func TestRetention(t *testing.T) {
	t.Parallel()
	messages := func(c client) uint64 {
		c.Helper()
		var r api.StreamInfoResponse
		if c.call("STREAM.INFO.S", "", &r); r.Error != nil {
			c.Fatal(r.Error)
		}
		return r.State.Messages
	}
	t.Run("spec 06 #116 interest retention follows consumers", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"],"retention":"interest"}`)
		c.consumer("A", `"ack_policy":"explicit","filter_subject":"s.a"`)
		c.consumer("B", `"ack_policy":"explicit","filter_subject":"s.*"`)
		c.store("s.a", "s.x.y", "s.b", "s.b")
		if n := messages(c); n != 3 {
			t.Errorf("%d messages are stored", n)
		}
		a, b := c.pull("A", "").expect("s.a"), c.pull("B", "").expect("s.a")
		c.ack(a, "")
		if n := messages(c); n != 3 {
			t.Errorf("%d messages are left while one is wanted", n)
		}
		c.ack(b, "")
		if n := messages(c); n != 2 {
			t.Errorf("%d messages are left when the last consumer is done with one", n)
		}
		var r api.SuccessResponse
		c.call("CONSUMER.DELETE.S.B", "", &r)
		if n := messages(c); n != 0 {
			t.Errorf("%d messages are left that nobody wants", n)
		}
	})
	t.Run("spec 06 #117 work queue rules and removal", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"],"retention":"workqueue"}`)
		c.notCreated("CREATE.S", "", api.ErrConsumerPullRequiresAck)
		c.notCreated("CREATE.S", `"deliver_subject":"to.me"`, api.ErrConsumerWQRequiresExplicitAck)
		c.notCreated("CREATE.S", `"ack_policy":"explicit","deliver_policy":"new"`,
			api.ErrConsumerWQConsumerNotDeliverAll)
		c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.*","ack_wait":100000000,"max_deliver":1`)
		c.notCreated("CREATE.S", `"ack_policy":"explicit"`, api.ErrConsumerWQMultipleUnfiltered)
		c.notCreated("CREATE.S", `"ack_policy":"explicit","filter_subject":"s.a"`, api.ErrConsumerWQConsumerNotUnique)
		c.store("s.1", "s.2", "s.3", "s.4", "s.5")
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.S.C")
		in := c.pull("C", "3")
		c.ack(in.next(), "")
		c.ack(in.next(), "+TERM")
		in.next()
		runClock(t, manual)
		advisories.next()
		if n := messages(c); n != 3 {
			t.Errorf("%d messages are left", n)
		}
	})
	t.Run("spec 06 #118 work queue message passes to a new consumer", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"],"retention":"workqueue"}`)
		c.store("s.1")
		c.consumer("C", `"ack_policy":"explicit"`)
		c.pull("C", "").expect("s.1")
		var r api.SuccessResponse
		c.call("CONSUMER.DELETE.S.C", "", &r)
		c.consumer("D", `"ack_policy":"explicit"`)
		c.pull("D", "").expect("s.1")
	})
	t.Run("spec 06 #115 purge advances consumers", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.a", "s.b", "s.a", "s.b", "s.a")
		c.consumer("all", `"ack_policy":"explicit"`)
		c.consumer("a", `"ack_policy":"explicit","filter_subject":"s.a"`)
		var r api.PurgeResponse
		c.call("STREAM.PURGE.S", `{"filter":"s.a"}`, &r)
		if i := c.info("a"); i.NumPending != 0 || i.Delivered.Stream != 5 {
			t.Errorf("the consumer of what was purged: %+v", i)
		}
		if i := c.info("all"); i.NumPending != 2 || i.Delivered.Stream != 0 {
			t.Errorf("the consumer of more: %+v", i)
		}
		c.call("STREAM.PURGE.S", "", &r)
		if i := c.info("all"); i.NumPending != 0 || i.Delivered.Stream != 5 || i.AckFloor.Stream != 5 {
			t.Errorf("after a whole purge: %+v", i)
		}
	})
	t.Run("spec 06 #80 deleting a pending message terminates it", func(t *testing.T) {
		c, in := pulled(t, 2, `"ack_policy":"explicit"`)
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.S.C")
		in.expect("s.1", "s.2")
		var r api.SuccessResponse
		c.call("STREAM.MSG.DELETE.S", `{"seq":1}`, &r)
		c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.terminated", map[string]any{
			"consumer_seq": 1., "stream_seq": 1., "deliveries": 1., "reason": "Unacknowledged message was deleted",
		})
		c.wantState(1, 0, 2, 1)
	})
}
