//go:build integration

package orders

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

func message(subject, payload string) transform.Message {
	return transform.Message{Subject: []byte(subject), Payload: []byte(payload)}
}

func TestTenant(t *testing.T) {
	transformtest.Run(t, transformtest.Suite{
		Driver:   Tenant{},
		Settings: `{"tenant": "acme"}`,
		Invalid:  map[string]string{"no tenant": `{}`, "two tokens": `{"tenant": "a.b"}`},
		Cases: []transformtest.Case{
			{Name: "any", Message: message("orders.new", "{}"), Want: []transformtest.Want{
				{Verdict: transform.Replaced, Messages: []transform.Message{message("ACME.orders.new", "{}")}},
			}},
		},
	})
}

func TestJSON(t *testing.T) {
	transformtest.Run(t, transformtest.Suite{
		Driver:   JSON{},
		Settings: `{}`,
		Cases: []transformtest.Case{
			{Name: "JSON", Message: message("orders.new", `{"n": 1}`), Want: []transformtest.Want{{Verdict: transform.Unchanged}}},
			{Name: "text", Message: message("orders.new", "hello"), Want: []transformtest.Want{{Verdict: transform.Rejected, Reason: "not JSON"}}},
		},
	})
}

func TestMaskChangesOnlyTheNamedMembers(t *testing.T) {
	t.Parallel()
	const rest = `{"id":1790000000123456789, "n":1e400,"note":"card: 1","t":"` + "\xb0C" + `",`
	masks := func(from, to string) transformtest.Case {
		return transformtest.Case{Name: to, Message: message("orders.new", from), Want: []transformtest.Want{
			{Verdict: transform.Replaced, Messages: []transform.Message{message("orders.new", to)}},
		}}
	}
	unchanged := []transformtest.Want{{Verdict: transform.Unchanged}}
	transformtest.Run(t, transformtest.Suite{
		Driver:   Mask{},
		Settings: `{"members": ["card", "cvc"]}`,
		Invalid:  map[string]string{"no members": `{}`},
		Cases: []transformtest.Case{
			masks(`[{"pay": {"card" : "4\"1", "cvc":1}}]`, `[{"pay": {"card" : "***", "cvc":"***"}}]`),
			masks(`{"c\u0061rd": {"card": [1]}, "card": 2}`, `{"c\u0061rd": "***", "card": "***"}`),
			masks(rest+`"card":1}`, rest+`"card":"***"}`),
			{Name: "no secret", Message: message("orders.new", `"card"`), Want: unchanged},
			{Name: "empty", Message: message("orders.new", ""), Want: unchanged},
			{Name: "text", Message: message("orders.new", `"card": 1`), Want: []transformtest.Want{
				{Verdict: transform.Rejected, Reason: "not JSON"},
			}},
		},
	})
}
