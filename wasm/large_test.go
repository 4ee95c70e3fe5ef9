package wasm_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestTheDefaultFuelCoversTheBufferOfALargeMessage(t *testing.T) {
	t.Parallel()
	order := `{"card":"4111","note":"` + strings.Repeat("x", testsize.PickExtended(t, 3<<20, 8<<20)) + `"}`
	for module, settings := range map[string]string{
		"redact/redact":                `{"members": ["card"]}`,
		"route/route":                  `{"routes": [{"member": "card", "is": "4111", "to": "b"}]}`,
		"tenant/rust/tenant":           `{"tenant": "acme"}`,
		"tenant/c/tenant":              `{"tenant": "acme"}`,
		"tenant/assemblyscript/tenant": `{"tenant": "acme"}`,
	} {
		p, err := load(t, "../examples/guests/"+module+".wasm", `{}`)
		if err != nil {
			t.Fatal(err)
		}
		opened, _ := transformtest.Open(t, p.Transform, settings)
		var answer transform.Answer
		batch := &transform.Batch{Messages: []transform.Message{message("a", order)}}
		err = opened.Transform(t.Context(), batch, &answer)
		if err != nil || answer.Result(0, 0).Verdict != transform.Replaced {
			t.Errorf("%s does not replace the message: %v", module, err)
		}
	}
}
