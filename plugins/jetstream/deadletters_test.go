package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A work queue retains a message until its dead letter is stored, even if the destination stream is created late.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	c, _ := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"],"retention":"workqueue"}`)
	sent := nats.Msg{Subject: "s.1", Data: []byte("s.1"),
		Header: nats.Header{"Mine": {"kept"}, "Nats-Msg-Id": {"original"}, "Nats-Expected-Stream": {"S"}}}
	if _, err := c.RequestMsg(&sent, timeout); err != nil {
		t.Fatal(err)
	}
	c.store("s.2", "s.3")
	const key = `"metadata":{"trellis.dead_letter":`
	c.notCreated("CREATE.S", `"ack_policy":"explicit",`+key+`"a..b"}`, api.ErrStreamInvalidConfig)
	c.notCreated("CREATE.S", `"ack_policy":"explicit",`+key+`"s.dead"}`, api.ErrStreamInvalidConfig)
	c.consumer("C", `"ack_policy":"explicit","ack_wait":100000000,"max_deliver":2,`+key+`"dead.s"}`)
	in := c.pull("C", "9")
	in.next()
	c.ack(in.next(), "+TERM  no use ")
	c.ack(in.next(), "")
	in.expectAdvancing("s.1")
	unanswered, attempted := c.listen("dead.s"), make(map[string]string)
	c.await("both dead letters", time.Second, func() bool {
		if m, err := unanswered.NextMsg(time.Millisecond); err == nil {
			attempted[string(m.Data)] = m.Header.Get("Nats-Msg-Id")
		}
		return len(attempted) == 2
	})
	stored := func(stream string) uint64 {
		var r api.StreamInfoResponse
		if c.call("STREAM.INFO."+stream, "", &r); r.Error != nil {
			t.Fatal(r.Error)
		}
		return r.State.Messages
	}
	if n := stored("S"); n != 2 {
		t.Errorf("%d messages are held while nobody stores dead letters", n)
	}
	var r api.StreamResponse
	if c.call("STREAM.CREATE.D", `{"name":"D","subjects":["dead.>"]}`, &r); r.Error != nil {
		t.Fatal(r.Error)
	}
	c.await("the work queue to release the dead letters", time.Second, func() bool { return stored("S") == 0 })
	letters := make(map[string]nats.Header)
	c.call("CONSUMER.CREATE.D", `{"stream_name":"D","config":{"deliver_subject":"to.me"}}`, &r)
	dead := c.listen("to.me")
	for range 2 {
		m := dead.next()
		letters[string(m.Data)] = m.Header
	}
	for body, want := range map[string]map[string]string{
		"s.1": {"Trellis-Deliveries": "2", "Trellis-Reason": "maximum deliveries", "Trellis-Sequence": "1",
			"Mine": "kept"},
		"s.2": {"Trellis-Deliveries": "1", "Trellis-Reason": "no use", "Trellis-Sequence": "2"},
	} {
		want["Trellis-Stream"], want["Trellis-Consumer"], want["Trellis-Subject"] = "S", "C", body
		want["Nats-Msg-Id"] = attempted[body] // that of an earlier attempt
		if !strings.HasPrefix(attempted[body], "dead.") {
			t.Errorf("%s has the ID %q", body, attempted[body])
		}
		got := letters[body]
		for name, value := range want {
			if got.Get(name) != value {
				t.Errorf("%s of %s is %q, want %q", name, body, got.Get(name), value)
			}
		}
		if len(got) != len(want) {
			t.Errorf("%s has the header %v", body, got)
		}
	}
}
