//go:build !slim

package script

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestTheLogGetsTheEnginesExplanationsAndNoPayload(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	for body, want := range map[string]string{
		`return {SECRET: 1}`:                  "unknown member; it may have subject, reply, headers",
		`return "SECRET"`:                     "a script returns undefined, null, an object",
		`return {text: "SECRET", json: 1}`:    "more than one of json, text and data",
		`return {json: undefined}`:            "the result's json is undefined",
		`return Array(1025).fill({})`:         "too many messages",
		`return {headers: {"SECRET ": "a"}}`:  "a header has an invalid name",
		`msg.subject = "SECRET"`:              "does not return it",
		`ctx.state.get("SECRET")`:             "without its grant",
		`throw "ctx.state is full of SECRET"`: "ctx.state is full",
		`SECRET: msg.json()`:                  "not JSON",
		`throw "SECRET"`:                      "script error at main.ts",
	} {
		batch := &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{text(body)}}
		logged, _ := redact.Summary(o.Transform(t.Context(), batch, new(transform.Answer)))
		if !strings.Contains(logged, want) || strings.Contains(logged, "SECRET") {
			t.Errorf("%s: the log gets %q, want %q", body, logged, want)
		}
	}
}
