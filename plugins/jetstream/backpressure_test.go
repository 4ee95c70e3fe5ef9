package jetstream

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// While the store is slow, asynchronous publishes wait in the inbox. Only when that is full are they rejected.
func TestSlowStore(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","subjects":["s"]}`)
	js.Configure(Settings{MaxMemory: -1, MaxFile: -1, MaxBuffered: 1 << 20})
	c.create("SMALL", `"subjects":["small"]`)
	for _, test := range []struct {
		stream, subject string
		refused         bool
	}{{"S", "s", false}, {"SMALL", "small", true}} {
		s, err := js.accounts["$G"].stream(test.stream)
		if err != nil {
			t.Fatal(err)
		}
		// A batch that the store never commits fills the window.
		s.publisher.window.Acquire(&engine.Batch{Messages: []engine.Message{{Body: make([]byte, intake.WindowBytes)}}})
		const count = 5000 // 20 MiB
		answers := make(chan *nats.Msg, count)
		inbox := nats.NewInbox()
		if _, err := c.ChanSubscribe(inbox, answers); err != nil {
			t.Fatal(err)
		}
		body := make([]byte, 4096)
		for range count {
			if err := c.PublishRequest(test.subject, inbox, body); err != nil {
				t.Fatal(err)
			}
		}
		natsgo.Flush(t, c.Conn)
		s.publisher.window.Release(1)
		refused := 0
		for range count {
			m := natsgo.Await(t, "an answer", answers)
			if m.Header.Get("Status") == "" {
				continue
			}
			refused++
			want := `{"error":{"code":429,"err_code":10167,"description":"too many requests"},"stream":"SMALL","seq":0}`
			if m.Header.Get("Status") != "429" || string(m.Data) != want {
				t.Fatalf("refused with %v %s", m.Header, m.Data)
			}
		}
		if test.refused != (refused > 0) {
			t.Errorf("%s refused %d of %d messages", test.stream, refused, count)
		}
	}
}
