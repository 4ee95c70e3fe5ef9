package node

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/transform"
)

const mapped = `{ name: m, driver: mapping, subjects: a, emit: b, config: { mappings: { a: b } }, on: `

// The program has all hooks.
func TestTransformHooks(t *testing.T) {
	for _, hook := range transform.HookNames() {
		if err := (Modules{}).CheckFeatures(options(t, "transforms: [ "+mapped+hook+" } ]")); err != nil {
			t.Errorf("%s: %v", hook, err)
		}
	}
}

// A program plans transforms with everything else, and says all that is wrong.
func TestTransformsArePlanned(t *testing.T) {
	registry, err := host.NewRegistry(host.Drivers{Transform: []transform.Driver{mapping.Driver{}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (Modules{}).CheckDrivers(options(t, "transforms: [ "+mapped+"publish } ]"), registry); err != nil {
		t.Error(err)
	}
	o := options(t, `auth: [ { driver: x } ], transforms: [ { name: n, driver: y, on: publish, subjects: a } ]`)
	_, err = (Modules{}).CheckDrivers(o, registry)
	if err == nil || !strings.Contains(err.Error(), `unknown authenticator driver "x"`) || !strings.Contains(err.Error(), `unknown transform driver "y"`) {
		t.Errorf("error %v", err)
	}
}

func TestWarningNamesTheProtocolSubjectsThatATransformCovers(t *testing.T) {
	t.Parallel()
	const all, mqtt = `["$JS.>", "$SYS.>", "_INBOX.>"]`, "mqtt { port: 1883 }\n"
	for _, test := range []struct{ top, transform, want string }{
		{"", `on: publish, subjects: ">"`, all},
		{"", `on: [ingest, deliver], subjects: "*.>"`, all},
		{"", `on: publish, subjects: ">", except: ` + all, ""},
		{
			"", `on: publish, subjects: ">", except: ["$JS.API.>", "$SYS.>", "_INBOX.>"]`,
			`["$JS.API.>", "$SYS.>", "_INBOX.>", "$JS.>"]`,
		},
		{"", `on: publish, subjects: "*.API.STREAM.>"`, `["$JS.>"]`},
		{"", `on: publish, subjects: "$JS.API.STREAM.>"`, ""},
		{"", `on: publish, subjects: ["*.orders", "*.orders.>", "$KV.>", "*"]`, ""},
		{"", `on: ingest, subjects: ">"`, ""},
		{mqtt, `on: ingest, subjects: ">"`, `["$MQTT.>"]`},
		{"streaming {}\n", `on: publish, subjects: ">", except: ` + all, `["$JS.>", "$SYS.>", "_INBOX.>", "_STAN.>"]`},
	} {
		o := options(t, test.top+"transforms: [ { name: m, driver: mapping, "+test.transform+" } ]")
		warnings := protocolWarnings(o)
		_, got, _ := strings.Cut(strings.Join(warnings, "\n"), " `except: ")
		if strings.TrimSuffix(got, "`") != test.want {
			t.Errorf("%s%s: suggests %q, want %q", test.top, test.transform, got, test.want)
		}
	}
}
