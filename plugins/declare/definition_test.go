package declare

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func inStream(fields string) string   { return "streams: [{ name: S, " + fields + " }]" }
func inConsumer(fields string) string { return inStream("consumers: [{ name: c, " + fields + " }]") }

func TestJSONDeclaresTheSameAsItsShortForm(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{inStream(`"max_age": 0, "sealed": false, "template_owner": ""`), inStream(`max_age: "0s"`)},
		{inStream(`max_age: 0, sealed: false, "num_replicas": 0`), inStream(`max_age: "0s", replicas: 1`)},
		{inStream(`"max_age": 1500000001`), inStream(`max_age: "1.500000001s"`)},
		{inStream(`"max_age": 3.1536e+17`), inStream(`max_age: "10y"`)},
		{inStream(`max_age: 604800000000000`), inStream(`max_age: "168h"`)},
		{inStream(`max_age: 7d, duplicate_window: "1.5d30m"`), inStream(`max_age: 1w, duplicate_window: "36.5h"`)},
		{inStream(`"subjects": ["a.\u003e"]`), inStream(`subjects: "a.>"`)},
		{inStream(`"subjects": null, "mirror": null, "metadata": null, "max_age": null, "store": null`), inStream("")},
		{inStream(`"sources": [{"name": "a", "external": null}]`), inStream(`sources: [{ name: a }]`)},
		{inStream(`"placement": {"cluster": "", "tags": null, "preferred": ""}`), inStream(`placement {}`)},
		{inStream(`"persist_mode": ""`), inStream(`persist_mode: default`)},
		{inStream(`"mirror_direct": true, "mirror": null`), inStream("")},
		{
			inStream(`"metadata": {"_nats.ver": "2.12.0", "_trellis.moving": "", "trellis.declared": "a",
				"trellis.applied": "{\"fields\":[]}", "R\u0026D": "\u003c"}`),
			inStream(`metadata { "R&D": "<" }`),
		},
		{
			`streams: [{"config": {"name": "S", "max_msgs": 1}, "state": {"messages": 0}, "sources": [{"lag": 0}],
				max_msgs: 2 }]`,
			inStream("max_msgs: 2"),
		},
		{inConsumer(`"filter_subject": null, "durable_name": "", "direct": false, "sourcing": false`), inConsumer("")},
		{inConsumer(`"durable_name": "c", "pause_until": "0001-01-01T00:00:00Z"`), inConsumer("")},
		{inConsumer(`"max_waiting": 0, "max_batch": null`), inConsumer("max_waiting: 512")},
		{inConsumer(`"backoff": [1000000, 86400000000000]`), inConsumer(`backoff: [1ms, 1d]`)},
		{`buckets: [{"bucket": "b", "ttl": 60000000000, "republish": null}]`, `buckets: [{ name: b, ttl: "1m" }]`},
	} {
		got, err := read(plain, c[0])
		if err != nil {
			t.Errorf("%s: %v", c[0], err)
			continue
		}
		if want, err := read(plain, c[1]); err != nil || got.digest != want.digest {
			t.Errorf("%s differs from %s: %v", c[0], c[1], err)
		}
	}
}

func TestWhatCannotBeDeclaredIsRefusedWithItsRemedy(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		inStream(`"sealed": true`):                                 "remove its declaration, or this field",
		inStream(`"template_owner": "T"`):                          "remove template_owner",
		inStream(`"placement": {"preferred": "n1"}`):               "preferred server not permitted",
		inStream(`"metadata": {"trellis.closed": "{}"}`):           "export the definition again",
		inStream(`"metadata": {"_nats.ver": "2", "a\": "b"}`):      "single quotes",
		inStream(`metadata { "_nats.ver": "2" }`):                  "remove the entry",
		inStream(`"max_mgs": null`):                                `unknown field "max_mgs"`,
		inStream(`"config": {}, "stat": {}`):                       `unknown field "stat"`,
		inStream(`mirror_direct: true`):                            "needs a mirror",
		inConsumer(`"direct": true`):                               "remove its declaration",
		`streams: [{"name": null}]`:                                `missing option "name"`,
		`streams: [{name: S, consumers: [{"durable_name": ""}] }]`: "invalid name",

		inStream(`max_age: 604800000`): "would be 604.8ms",
		inStream(`max_age: 1000m`):     "would be 1s",
		inStream(`"max_age": 1440m`):   "would be 1.44s",
		inConsumer(`"ack_wait": 30`):   "would be 30ns",
		inStream(`"max_age": -1`):      "must not be negative",
		inStream(`max_age: 1.5`):       "must be a duration",
		inStream(`max_age: null`):      "must be a duration",
		inStream(`max_age: "3600"`):    "missing unit",
		inStream(`max_age: "1M"`):      "unknown unit",
		inStream(`max_age: "1d-1h"`):   "a sign inside",
		inStream(`max_age: "293y"`):    "292 years",
		inStream(`max_age: "292y52w"`): "292 years",
		inStream(`"max_age": 1.0e19`):  "292 years",
	} {
		_, err := read(plain, body)
		if err == nil || !strings.HasPrefix(err.Error(), "a.conf:2:") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}

// loadFiles reads a configuration beside other files, and returns its plan with the warnings.
func loadFiles(t *testing.T, main string, files map[string]string) (*plan, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o, report, err := config.Load(filepath.Join(dir, main), nil)
	if err != nil {
		t.Fatal(err)
	}
	p := newPlan(o, Module().ReadSettings(o, report), report)
	if err := report.Err(); err != nil {
		t.Fatal(err)
	}
	return p, report.String()
}

func TestValuesThatMayMisleadAreWarnedOf(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		inConsumer(`filter_subject: null`):         `filter_subject has the text "null"`,
		inStream(`"subjects": [null]`):             `subjects has the text "null"`,
		inStream(`"metadata": {"a": null}`):        `a has the text "null"`,
		inStream(`"metadata": {"a\u003e": "b"}`):   "keeps its backslashes",
		inStream(`"max_age": 604800000`):           "max_age is 604.8ms",
		inStream(`"mirror_direct": true`):          "no effect without a mirror",
		inConsumer(`durable_name: d`):              `named "d", which replaces "c"`,
		inConsumer(`"filter_subject": "null"`):     "",
		inConsumer(`"description": null, name: c`): "",
	} {
		_, got := loadFiles(t, "a.conf", map[string]string{"a.conf": plain + "; modules { declare { " + body + " } }"})
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestIncludedDefinitionIsReadHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	const stream = `{
  "name": "KV_b",
  "subjects": [
    "$KV.b.\u003e"
  ],
  "max_age": 5000000000,
  "sealed": false,
  "consumer_limits": {},
  "mirror": null
}
`
	want, err := read(plain, `streams: [{ name: KV_b, subjects: "$KV.b.>", max_age: 5s, consumer_limits {}
		store: memory, consumers: [{ name: c }] }]`)
	if err != nil {
		t.Fatal(err)
	}
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(stream)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for form, text := range map[string]string{
		"clean": stream, "BOM": "\ufeff" + stream, "CRLF": strings.ReplaceAll(stream, "\n", "\r\n"),
		"UTF-16": string(wide), "compact": strings.Join(strings.Fields(stream), ""),
		"backup": `{"config": ` + strings.TrimSpace(stream) + `, "state": {"messages": 0, "lost": null}}`,
	} {
		files := map[string]string{
			"s.json": text, "c.json": `{"durable_name":"c","filter_subject":null}`,
			"a.conf": plain + `; modules { declare { streams: [
				{ include "s.json", store: memory, consumers: [include "c.json"] }] } }`,
			"a.toml": `jetstream = "enabled"
				[[modules.declare.streams]]
				"include!" = "s.json"
				store = "memory"
				consumers = [{ "include!" = "c.json" }]`,
		}
		for _, main := range []string{"a.conf", "a.toml"} {
			if got, warnings := loadFiles(t, main, files); got.digest != want.digest || warnings != "" {
				t.Errorf("%s in %s declares %v, with the warnings %q", form, main, got.streams[0].fields, warnings)
			}
		}
	}
}

func TestLongUnitsAddUp(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		n := rapid.SliceOfN(rapid.Int64Range(0, 200), 3, 3).Draw(t, "years, weeks and days")
		rest := time.Duration(rapid.Int64Range(0, int64(day)).Draw(t, "rest"))
		text := fmt.Sprintf("%dy%dw%dd%v", n[0], n[1], n[2], rest)
		if got, err := parseDuration(text); err != nil || got != time.Duration(365*n[0]+7*n[1]+n[2])*day+rest {
			t.Fatalf("%s is %v, %v", text, got, err)
		}
	})
}

func FuzzDuration(f *testing.F) {
	for _, seed := range []string{"1.5d12h", "-1h", "0", "292y52w", "1d-1h", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseDuration(text)
		want, notGo := time.ParseDuration(text)
		if notGo == nil && (err != nil || got != want) || notGo != nil && got < 0 {
			t.Fatalf("%q is %v, %v", text, got, err)
		}
	})
}
