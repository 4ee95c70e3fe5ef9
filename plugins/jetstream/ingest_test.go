package jetstream

import (
	"context"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// scripted is a transformer whose action depends on the payload.
type scripted struct{}

func (scripted) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		switch string(m.Payload) {
		case "no":
			a.Reject("not here")
		case "drop":
			a.Drop()
		case "two":
			a.Replace(transform.Change{}.WithPayload([]byte("first")),
				transform.Change{}.WithHeader([]byte("NATS/1.0\r\nA: b\r\n\r\n")).WithPayload([]byte("second")))
		default:
			a.Keep()
		}
	}
	return nil
}
func (scripted) Close(context.Context) error { return nil }

// Ingest transforms run before a message is stored, and the publish ack reports their result.
func TestIngest(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","subjects":["s.>"],"storage":"memory"}`)
	js.Broker.SetTransforms([]passage.Stage{{
		Name: "scripted", Hook: transform.OnIngest, Transformer: scripted{}, Reads: transform.Payload,
		Failure:  transform.Rejected,
		Concerns: func(string, auth.ConnectionType, []byte) bool { return true },
	}}, func() {})
	for _, test := range []struct{ payload, answer string }{
		{"x", `"seq":1`}, {"no", `rejected by scripted: not here`}, {"two", `"seq":2`}, {"y", `"seq":4`},
	} {
		m, err := c.Request("s.1", []byte(test.payload), timeout)
		if err != nil || !strings.Contains(string(m.Data), test.answer) {
			t.Errorf("%s: answer %v, %v", test.payload, m, err)
		}
	}
}
