package jetstream

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A work queue retains a message until its dead letter is stored, even if the destination stream is created late.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	c, manual := startStreamWithManualClock(t, `{"name":"S","subjects":["s.>"],"retention":"workqueue"}`)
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
	runClock(t, manual)
	in.expect("s.1")
	time.Sleep(200 * time.Millisecond)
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
	for deadline := time.Now().Add(timeout); stored("S") > 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the work queue keeps what was given up")
		}
	}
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
		want["Nats-Msg-Id"] = "dead.S.C." + want["Trellis-Sequence"]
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
