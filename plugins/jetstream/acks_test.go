package jetstream

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// pulled creates consumer C on a stream with messages, and asks for more than there are.
func pulled(t *testing.T, messages int, config string) (client, inbox) {
	t.Helper()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.store(subjects(messages)...)
	c.consumer("C", `"durable_name":"C",`+config)
	return c, c.pull("C", "100")
}

func (c client) wantState(pending, redelivered int, delivered, floor uint64) {
	c.Helper()
	i := c.info("C")
	if i.NumAckPending != pending || i.NumRedelivered != redelivered || i.Delivered.Consumer != delivered ||
		i.AckFloor.Stream != floor {
		c.Errorf("%d pending, %d redelivered, %d delivered, floor %d; want %d, %d, %d, %d",
			i.NumAckPending, i.NumRedelivered, i.Delivered.Consumer, i.AckFloor.Stream,
			pending, redelivered, delivered, floor)
	}
}

func TestAcknowledgements(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #65 ack forms and ack replies", func(t *testing.T) {
		c, in := pulled(t, 3, `"ack_policy":"explicit"`)
		for _, ack := range []string{"", "+ACK", "+OK"} {
			m := in.next()
			c.ack(m, ack)
			c.ack(m, ack)
		}
		c.wantState(0, 0, 3, 3)
	})
	t.Run("spec 06 #66 NAK redelivers now or after a delay", func(t *testing.T) {
		c, in := pulled(t, 1, `"ack_policy":"explicit"`)
		for _, nak := range []string{"-NAK", "-NAK soon", `-NAK {"delay":x}`, "-NAK -5s"} {
			m := in.expect("s.1")
			c.ack(m, nak)
		}
		for _, nak := range []string{`-NAK {"delay":300000000}`, "-NAK 300ms"} {
			m := in.expect("s.1")
			begun := time.Now()
			c.ack(m, nak)
			in.expect("s.1")
			if elapsed := time.Since(begun); elapsed < 300*time.Millisecond {
				t.Errorf("%s: it came after %v", nak, elapsed)
			}
			c.ack(m, "-NAK")
		}
	})
	t.Run("spec 06 #67 NAK delay may exceed ack_wait", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1")
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","ack_wait":100000000`)
		in := c.pull("C", "100")
		begun := manual.Now()
		c.ack(in.expect("s.1"), "-NAK 500ms")
		runClock(t, manual)
		in.expect("s.1")
		if elapsed := manual.Now().Sub(begun); elapsed < 500*time.Millisecond {
			t.Errorf("it came after %v", elapsed)
		}
	})
	t.Run("spec 06 #68 in-progress and terminate acks", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(2)...)
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit","ack_wait":400000000`)
		in := c.pull("C", "100")
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.S.C")
		m := in.expect("s.1")
		c.ack(in.expect("s.2"), "+TERM  no use ")
		for range 4 {
			manual.Advance(100 * time.Millisecond)
			c.ack(m, "+WPI")
		}
		last := manual.Now()
		again := line(in.advanceUntilNext(manual))
		if elapsed := manual.Now().Sub(last); again != "s.1" || elapsed < 400*time.Millisecond {
			t.Errorf("%q came %v after the last sign of progress", again, elapsed)
		}
		c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.terminated",
			map[string]any{"consumer_seq": 2., "stream_seq": 2., "deliveries": 1., "reason": "no use"})
	})
	t.Run("spec 06 #69 NXT acknowledges and pulls", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(7)...)
		c.consumer("C", `"ack_policy":"explicit"`)
		in := c.pull("C", "")
		m := in.expect("s.1")
		for body, want := range map[string]int{"+NXT": 1, "+NXT 3": 3, `+NXT {"batch":2}`: 2} {
			if err := c.PublishRequest(m.Reply, in.Subject, []byte(body)); err != nil {
				t.Fatal(err)
			}
			for range want {
				m = in.next()
			}
			in.nothing()
		}
		if p := metadata(t, m); p.StreamSeq != 7 {
			t.Errorf("the last message was %d", p.StreamSeq)
		}
	})
	t.Run("spec 06 #70 unknown ack payloads have no effect", func(t *testing.T) {
		c, in := pulled(t, 1, `"ack_policy":"explicit"`)
		c.ack(in.next(), "hello")
		c.wantState(1, 0, 1, 0)
	})
	t.Run("spec 06 #71 acks of undelivered messages are ignored", func(t *testing.T) {
		c, in := pulled(t, 1, `"ack_policy":"explicit"`)
		in.next()
		for _, subject := range []string{"$JS.ACK.S.C.1.2.2.1.0", "$JS.ACK.S.C.x.1.1.1.0"} {
			if r, err := c.Request(subject, nil, 200*time.Millisecond); !errors.Is(err, nats.ErrTimeout) {
				t.Errorf("%s was answered: %v, %v", subject, r, err)
			}
		}
		c.wantState(1, 0, 1, 0)
	})
	t.Run("spec 06 #72 ack all covers earlier messages", func(t *testing.T) {
		c, in := pulled(t, 6, `"ack_policy":"all"`)
		first := in.expect("s.1")
		c.ack(in.expect("s.2", "s.3"), "")
		c.wantState(3, 0, 6, 3)
		c.ack(first, "")
		c.wantState(3, 0, 6, 3)
		c.ack(in.expect("s.4", "s.5"), "+TERM")
		c.wantState(1, 0, 6, 5)
	})
	t.Run("spec 06 #73 ack none advances the floor on delivery", func(t *testing.T) {
		c, in := pulled(t, 2, `"ack_policy":"none"`)
		m := in.expect("s.1", "s.2")
		c.wantState(0, 0, 2, 2)
		if _, err := c.Request(m.Reply, nil, timeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("somebody listens to acknowledgements: %v", err)
		}
	})
	t.Run("spec 06 #74 ack floor skips filtered gaps", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.a", "s.b", "s.b", "s.a", "s.b", "s.a", "s.b")
		c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.a"`)
		in := c.pull("C", "3")
		first, second, third := in.next(), in.next(), in.next()
		c.ack(second, "")
		c.wantState(2, 0, 3, 0)
		c.ack(first, "")
		c.wantState(1, 0, 3, 5)
		c.ack(third, "")
		c.wantState(0, 0, 3, 6)
	})
}

func TestRedelivery(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #75 redelivery order", func(t *testing.T) {
		js, c := startManualStream(t)
		c.store(subjects(8)...)
		c.consumer("C", `"ack_policy":"explicit","ack_wait":500000000`)
		in := c.pull("C", "6")
		var all []*nats.Msg
		for range 6 {
			all = append(all, in.next())
		}
		c.ack(all[4], "-NAK")
		c.ack(all[1], "-NAK")
		c.expireAckWaits(js, 6)
		in.pull("C", "8")
		in.expect("s.5", "s.2", "s.1", "s.3", "s.4", "s.6", "s.7", "s.8")
	})
	t.Run("spec 06 #76 backoff follows the delivery count", func(t *testing.T) {
		c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1")
		c.consumer("C",
			`"durable_name":"C","ack_policy":"explicit","backoff":[100000000,200000000,400000000],"max_deliver":5`)
		in := c.pull("C", "100")
		in.expect("s.1")
		// A delivery may be noticed late, so each is measured from the first.
		first, due := manual.Now(), time.Duration(0)
		for _, backoff := range []time.Duration{100, 200, 400, 400} {
			due += backoff * time.Millisecond
			again := line(in.advanceUntilNext(manual))
			if elapsed := manual.Now().Sub(first); again != "s.1" || elapsed < due {
				t.Errorf("%q came after %v, want s.1 after %v", again, elapsed, due)
			}
		}
	})
	t.Run("spec 06 #77 max_deliver stops redelivery with an advisory", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.S.C")
		c.store("s.1")
		c.consumer("C", `"ack_policy":"explicit","ack_wait":100000000,"max_deliver":2`)
		in := c.pull("C", "9")
		m := in.expect("s.1", "s.1")
		c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.max_deliver",
			map[string]any{"stream_seq": 1., "deliveries": 2.})
		in.nothing()
		c.wantState(0, 1, 2, 1)
		c.ack(m, "")
		c.wantState(0, 0, 2, 1)
	})
	t.Run("spec 06 #78 max_deliver 1 counts no redeliveries", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		advisories := c.listen("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.S.C")
		c.store("s.1")
		c.consumer("C", `"ack_policy":"explicit","ack_wait":100000000,"max_deliver":1`)
		c.pull("C", "9").expect("s.1")
		c.wantAdvisory(advisories, "io.nats.jetstream.advisory.v1.max_deliver",
			map[string]any{"stream_seq": 1., "deliveries": 1.})
		c.wantState(0, 0, 1, 1)
	})
}
