package jetstream

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// However much is published at once, an account never holds more than it may.
func TestAccountLimitIsNotOvershot(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","subjects":["s"]}`)
	var created api.StreamResponse
	if c.call("STREAM.CREATE.R", `{"name":"R","subjects":["r"]}`, &created); created.Error != nil {
		t.Fatal(created.Error)
	}
	const most = 20_000
	limits := api.Unlimited()
	limits.MaxStorage = most
	js.Enable("$G", AccountLimits{Limits: limits})
	body := make([]byte, 100)
	for range 1000 {
		for _, subject := range []string{"s", "r"} {
			if err := c.Publish(subject, body); err != nil {
				t.Fatal(err)
			}
		}
	}
	answer, err := c.Request("s", body, timeout)
	if err != nil {
		t.Fatal(err)
	}
	held := uint64(0)
	for _, name := range []string{"S", "R"} {
		s, err := js.account("$G").stream(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.engine.Barrier(context.Background()); err != nil {
			t.Fatal(err)
		}
		held += s.engine.State().Bytes
	}
	if held > most || held < most-200 {
		t.Errorf("%d bytes are held, at most %d may be; the last publisher was told %s", held, most, answer.Data)
	}
}
