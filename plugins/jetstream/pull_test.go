package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestPull(t *testing.T) {
	t.Parallel()
	serve := func(t *testing.T, messages int, config string) client {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(messages)...)
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`+config)
		return c
	}
	t.Run("spec 06 #81 forms of the pull request body", func(t *testing.T) {
		c := serve(t, 9, "")
		for body, want := range map[string]int{"": 1, "2": 2, `{"batch":2}`: 2, "garbage": 1, "0": 1, "-1": 1} {
			in := c.pull("C", body)
			for range want {
				in.next()
			}
			in.nothing()
		}
	})
	t.Run("spec 06 #82 pull from a push or unknown consumer", func(t *testing.T) {
		c := serve(t, 0, "")
		c.consumer("P", `"deliver_subject":"to"`)
		c.pull("P", "").expect("409 Consumer is push based")
		if _, err := c.pull("none", "").NextMsg(timeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("an unknown consumer: %v", err)
		}
	})
	t.Run("spec 06 #83 no_wait on an empty backlog gets 404", func(t *testing.T) {
		serve(t, 0, "").pull("C", `{"no_wait":true}`).expect("404 No Messages")
	})
	t.Run("spec 06 #84 no_wait delivers a partial batch", func(t *testing.T) {
		c := serve(t, 2, "")
		c.pull("C", `{"no_wait":true,"batch":5}`).expect("s.1", "s.2", "404 No Messages")
		c.store("s.3")
		c.pull("C", `{"no_wait":true,"batch":1}`).expect("s.3")
	})
	t.Run("spec 06 #85 no_wait with expires waits", func(t *testing.T) {
		c := serve(t, 0, "")
		c.pull("C", `{"no_wait":true,"expires":200000000}`).expect("408 Request Timeout 1 0")
		in := c.pull("C", `{"no_wait":true,"expires":20000000000,"batch":3}`)
		c.store("s.1")
		in.expect("s.1", "404 No Messages")
	})
	t.Run("spec 06 #86 expired request gets 408 with pending headers", func(t *testing.T) {
		c := serve(t, 1, "")
		begun := time.Now()
		c.pull("C", `{"batch":3,"expires":200000000,"max_bytes":1000}`).expect("s.1")
		in := c.pull("C", `{"batch":3,"expires":200000000}`)
		in.expect("408 Request Timeout 3 0")
		if elapsed := time.Since(begun); elapsed < 200*time.Millisecond {
			t.Errorf("expired after %v", elapsed)
		}
		c.pull("C", `{"expires":-1}`).expect("408 Request Timeout 1 0")
	})
	t.Run("spec 06 #87 pull heartbeats", func(t *testing.T) {
		c := serve(t, 2, "")
		c.pull("C", `{"expires":100000000,"idle_heartbeat":60000000}`).
			expect("400 Bad Request - heartbeat value too large")
		c.pull("C", `{"idle_heartbeat":60000000}`).expect("400 Bad Request - heartbeat value too large")
		in := c.pull("C", `{"batch":9,"expires":20000000000,"idle_heartbeat":50000000}`)
		in.expect("s.1", "s.2", "100 Idle Heartbeat 2 2", "100 Idle Heartbeat 2 2")
		c.store("s.3")
		for m := in.next(); string(m.Data) != "s.3"; m = in.next() {
			if line(m) != "100 Idle Heartbeat 2 2" {
				t.Fatal(line(m))
			}
		}
		in.expect("100 Idle Heartbeat 3 3")
	})
	t.Run("spec 06 #88 request limits give 409", func(t *testing.T) {
		c := serve(t, 1, `,"max_batch":2,"max_expires":2000000000,"max_bytes":100`)
		c.pull("C", "3").expect("409 Exceeded MaxRequestBatch of 2")
		c.pull("C", `{"expires":3000000000}`).expect("409 Exceeded MaxRequestExpires of 2s")
		c.pull("C", `{"max_bytes":101}`).expect("409 Exceeded MaxRequestMaxBytes of 100")
		c.pull("C", `{"batch":2}`).expect("s.1")
	})
	t.Run("spec 06 #89 max_waiting limits open requests", func(t *testing.T) {
		c := serve(t, 0, `,"max_waiting":2`)
		first, second := c.pull("C", ""), c.pull("C", "")
		silent := c.pull("C", `{"expires":20000000000,"idle_heartbeat":100000000}`)
		c.pull("C", "").expect("409 Exceeded MaxWaiting")
		if got := c.info("C").NumWaiting; got != 2 {
			t.Errorf("%d requests wait", got)
		}
		c.store("s.1", "s.2", "s.3")
		first.expect("s.1")
		second.expect("s.2")
		silent.nothing()
	})
	t.Run("spec 06 #90 no_wait behind waiting requests gets 408", func(t *testing.T) {
		c := serve(t, 3, `,"max_ack_pending":1`)
		in := c.pull("C", "5")
		in.expect("s.1")
		c.pull("C", `{"no_wait":true}`).expect("408 Requests Pending")
	})
	t.Run("spec 06 #91 max_bytes bounds a batch", func(t *testing.T) {
		c := serve(t, 4, "")
		c.pull("C", `{"batch":2,"max_bytes":10}`).expect("409 Message Size Exceeds MaxBytes 2 10")
		if i := c.info("C"); i.Delivered.Consumer != 0 || i.NumAckPending != 0 || i.NumPending != 4 {
			t.Errorf("%+v", i)
		}
		in := c.pull("C", `{"batch":1,"max_bytes":1000}`)
		m := in.expect("s.1")
		size := len(m.Subject) + len(m.Reply) + len(m.Data)
		in.expect(fmt.Sprintf("409 Batch Completed 0 %d", 1000-size))
		in = c.pull("C", fmt.Sprintf(`{"batch":3,"max_bytes":%d}`, size))
		in.expect("s.2")
		in.nothing()
		in = c.pull("C", fmt.Sprintf(`{"batch":3,"max_bytes":%d}`, size+1))
		in.expect("s.3", "409 Message Size Exceeds MaxBytes 2 1")
	})
	t.Run("spec 06 #92 waiting requests are served in turn", func(t *testing.T) {
		c := serve(t, 0, "")
		first, second := c.pull("C", "3"), c.pull("C", "2")
		c.awaitWaiting("C", 2)
		c.store(subjects(5)...)
		first.expect("s.1", "s.3", "s.5")
		second.expect("s.2", "s.4")
	})
	t.Run("spec 06 #93 request without interest is dropped", func(t *testing.T) {
		c := serve(t, 0, "")
		gone, there := c.pull("C", "3"), c.pull("C", "2")
		if err := gone.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		c.Flush()
		c.store("s.1", "s.2")
		if p := metadata(t, there.expect("s.1")); p.Deliveries != 1 {
			t.Errorf("delivered %d times", p.Deliveries)
		}
		there.expect("s.2")
	})
	t.Run("spec 06 #94 delete ends waiting requests", func(t *testing.T) {
		c := serve(t, 0, "")
		in := c.pull("C", `{"batch":3,"expires":20000000000}`)
		var r api.SuccessResponse
		c.call("CONSUMER.DELETE.S.C", "", &r)
		in.expect("409 Consumer Deleted")
	})
	t.Run("spec 06 #95 surplus after auto-unsubscribe is redelivered", func(t *testing.T) {
		c := serve(t, 0, "")
		in := c.listen("")
		if err := in.AutoUnsubscribe(1); err != nil {
			t.Fatal(err)
		}
		in.pull("C", "3")
		c.Flush()
		c.store("s.1", "s.2", "s.3")
		in.expect("s.1")
		c.pull("C", "2").expect("s.2", "s.3")
	})
	t.Run("spec 06 #9 required API level is checked", func(t *testing.T) {
		c := serve(t, 1, "")
		in := c.listen("")
		next := &nats.Msg{Subject: "$JS.API.CONSUMER.MSG.NEXT.S.C", Reply: in.Subject,
			Header: nats.Header{"Nats-Required-Api-Level": {"99"}}}
		if err := c.PublishMsg(next); err != nil {
			t.Fatal(err)
		}
		in.expect("412 Required Api Level")
		next.Subject = "$JS.API.CONSUMER.INFO.S.C"
		m, err := c.RequestMsg(next, timeout)
		if err != nil {
			t.Fatal(err)
		}
		var r api.Response
		if err := json.Unmarshal(m.Data, &r); err != nil || r.Error == nil ||
			r.Error.Code != api.ErrRequiredAPILevel.Code {
			t.Errorf("%s: %v", m.Data, err)
		}
	})
	t.Run("spec 06 #79 max_ack_pending stalls only new messages", func(t *testing.T) {
		c := serve(t, 5, `,"max_ack_pending":2`)
		in := c.pull("C", "9")
		m := in.expect("s.1")
		in.expect("s.2")
		in.nothing()
		c.ack(m, "-NAK")
		in.expect("s.1")
		c.ack(m, "")
		in.expect("s.3")
		in.nothing()
	})
}

func TestMessageOverMaxBytesStaysInAnInterestStream(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"],"retention":"interest"}`)
	c.consumer("C", `"durable_name":"C","ack_policy":"none"`)
	c.store(subjects(3)...)
	c.pull("C", `{"batch":3,"max_bytes":1}`).expect("409 Message Size Exceeds MaxBytes 3 1")
	c.pull("C", `{"batch":2,"no_wait":true}`).expect("s.1", "s.2")
	c.info("C") // it has finished sending
	if left := c.consumer("D", "").NumPending; left != 1 {
		t.Errorf("%d messages are left, want 1", left)
	}
}

func TestMessagesOverMaxBytesBehindARedeliveryAreNotPending(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	c.store(subjects(3)...)
	c.ack(c.pull("C", "").expect("s.1"), "-NAK")
	c.pull("C", `{"batch":3,"max_bytes":1}`).expect("409 Message Size Exceeds MaxBytes 3 1")
	if i := c.info("C"); i.NumAckPending != 1 || i.NumPending != 2 {
		t.Errorf("%+v", i)
	}
	c.pull("C", "3").expect("s.1", "s.2", "s.3")
}
