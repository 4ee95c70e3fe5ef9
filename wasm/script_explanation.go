package wasm

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// tooManyParts is in the script engine's error for a split that exceeds partsLimit.
const tooManyParts = " messages, the limit is "

var partsLimit = rejection.PartsLimit(transform.MaxExpansion)

// engineExplanations are parts of the errors that the script engine writes, without the names and values that those
// quote. The log gets the text from this list, so a script that imitates one cannot put a payload there.
var engineExplanations = []struct{ part, explanation string }{
	{
		"the result has the unknown member",
		"the result has an unknown member; it may have subject, reply, headers, and one of json, text and data",
	},
	{part: "a script returns undefined, null, an object or an array of objects"},
	{part: "the result has more than one of json, text and data"},
	{tooManyParts, "the result has too many messages; " + partsLimit},
	{part: "the result's subject must be a string"},
	{part: "the result's reply must be a string"},
	{part: "the result's text must be a string"},
	{part: "the result's headers must be an object"},
	{part: "the result's subject is undefined"},
	{part: "the result's reply is undefined"},
	{part: "the result's headers is undefined"},
	{part: "the result's data is undefined"},
	{part: "the result's text is undefined"},
	{part: "the result's json is undefined"},
	{part: "the result's json is a function or a symbol"},
	{part: "data must be a Uint8Array or a string"},
	{part: "a Promise cannot be written as JSON; await it"},
	{part: "the script waits for a promise that nothing can settle"},
	{part: "the script has changed the value of msg.json(), which is a copy; return { json: value }"},
	{"the script has changed msg.", "the script has changed msg, but does not return it"},
	{part: "the payload is not valid UTF-8"},
	{part: "a part of the message is not valid UTF-8"},
	{part: "the text has half of a character (a lone surrogate)"},
	{"a calculation has rounded ", "a calculation has rounded a number; calculate with BigInt(value)"},
	{part: "the message has a header line without a name"},
	{" is not a valid header name", "a header has an invalid name"},
	{" has a line break or a NUL", "a header has a line break or a NUL"},
	{part: "a message can be read only during the call that received it"},
	{part: "ctx can be used only during the call that received it"},
	{part: "ctx.state is full"},
	{part: "grants.counters is not set"},
	{" is not in grants.kv", "the bucket is not in grants.kv"},
	{" is not in grants.ask", "the subject is not in grants.ask"},
	{` needs the grant "`, "the script uses a function without its grant"},
	{"SyntaxError: ", "SyntaxError, as for a payload that is not JSON"},
}

// withExplanation adds to the reason of a script's failure what the log may show of the exception's text.
func withExplanation(reason, text string) string {
	for _, known := range engineExplanations {
		if strings.Contains(text, known.part) {
			return reason + ": " + cmp.Or(known.explanation, known.part)
		}
	}
	return reason
}
