//go:build integration

package streams

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestCaughtUpWatcherGetsValuesThatAreReplacedAtOnce(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings, ack string
		headers       []string
	}{
		"rollup":       {`"allow_rollup_hdrs":true`, "none", []string{"Nats-Rollup: sub"}},
		"history of 1": {`"max_msgs_per_subject":1`, "none", nil},
		"with acks":    {`"max_msgs":1`, "explicit", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, c := start(t, streams)
			c.create("S", test.settings)
			values := natsgo.Subscribe(t, c.Conn, "watcher")
			c.done("CONSUMER.CREATE.S",
				`{"stream_name":"S","config":{"deliver_subject":"watcher","ack_policy":"`+test.ack+`"}}`)
			for i := range 100 { // each as soon as the one before is acknowledged
				c.stored("S", strconv.Itoa(i), test.headers...)
			}
			var burst []pipelined
			for i := range 100 {
				burst = append(burst, pipelined{subject: "S", body: strconv.Itoa(100 + i), headers: test.headers})
			}
			pipeline(t, s, burst...)
			for i := range 200 {
				m := natsgo.Expect(t, values, "S", strconv.Itoa(i))
				if meta, err := m.Metadata(); err != nil || meta.Sequence.Consumer != uint64(i+1) {
					t.Fatalf("value %d: %+v, %v", i, meta, err)
				}
			}
			c.done("STREAM.INFO.S", "").has("state/messages", "1")
		})
	}
}

func TestPushBoundFollowsTheSubscriptionAtOnce(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	for i := range 10 {
		name := fmt.Sprint("d", i)
		sub := natsgo.Subscribe(t, c.Conn, name)
		request := fmt.Sprintf(`{"stream_name":"S","config":{"name":%q,"deliver_subject":%[1]q}}`, name)
		c.done("CONSUMER.CREATE.S."+name, request).has("push_bound", "true")
		c.done("CONSUMER.INFO.S."+name, "").has("push_bound", "true")
		check(t, sub.Unsubscribe())
		c.done("CONSUMER.INFO.S."+name, "").has("push_bound", "")
	}
}

func TestLoweredMaxDeliverEndsRedelivery(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	c.consumer("S", "C", `,"max_deliver":5`)
	advisories := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.S.C")
	c.stored("S", "refused")
	for range 3 {
		c.next("S", "C", "-NAK")
	}
	c.consumer("S", "C", `,"max_deliver":2`)
	c.stored("S", "next")
	if got := string(c.next("S", "C", "+ACK").Data); got != "next" {
		t.Fatalf("%q was delivered", got)
	}
	m, err := advisories.NextMsg(natsgo.Patience)
	check(t, err)
	document{t, string(m.Data)}.has("stream_seq", "1", "deliveries", "3")
}

func TestDeadLetterReasonStaysOneHeader(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	c.create("DEAD", `"allow_rollup_hdrs":true,"allow_direct":true`)
	c.stored("DEAD", "earlier")
	c.consumer("S", "C", `,"metadata":{"trellis.dead_letter":"DEAD"}`)
	c.stored("S", "")
	c.next("S", "C", "+TERM bad\r\nNats-Rollup: all")
	c.reaches(t, "DEAD", "2")
	c.done("STREAM.INFO.DEAD", "").has("state/messages", "2")
	letter := c.exchange("$JS.API.DIRECT.GET.DEAD", `{"seq":2}`)
	if got := letter.Header.Get("Trellis-Reason"); got != "bad  Nats-Rollup: all" {
		t.Errorf("the reason is %q", got)
	}
}
