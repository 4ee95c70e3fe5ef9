package logging

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
)

var moment = time.Date(2026, 11, 20, 1, 2, 3, 4000, time.FixedZone("", 2*3600))

func TestForms(t *testing.T) {
	text := func(o config.Logging) config.Logging { o.Format = config.LogText; return o }
	json := func(o config.Logging) config.Logging { o.Format = config.LogJSON; return o }
	tests := []struct {
		name     string
		options  config.Logging
		coloured bool
		severity level
		text     string
		want     string
	}{
		{"local time", text(config.Logging{Time: true}), false, levelInfo, "x", "[7] 2026/11/20 01:02:03.000004 [INF] x\n"},
		{"spec 02 #89 log time options", text(config.Logging{Time: true, TimeUTC: true}), false, levelInfo, "x",
			"[7] 2026/11/19 23:02:03.000004 [INF] x\n"},
		{"no time", text(config.Logging{TimeUTC: true}), false, levelError, "x", "[7] [ERR] x\n"},
		{"lines in a line", text(config.Logging{}), false, levelWarn, "a\nb", `[7] [WRN] a\nb` + "\n"},
		{"colours INF", text(config.Logging{}), true, levelInfo, "x", "[7] [\x1b[32mINF\x1b[0m] x\n"},
		{"colours DBG", text(config.Logging{}), true, levelDebug, "x", "[7] [\x1b[36mDBG\x1b[0m] x\n"},
		{"colours WRN", text(config.Logging{}), true, levelWarn, "x", "[7] [\x1b[0;93mWRN\x1b[0m] x\n"},
		{"colours ERR", text(config.Logging{}), true, levelError, "x", "[7] [\x1b[31mERR\x1b[0m] x\n"},
		{"colours FTL", text(config.Logging{}), true, levelFatal, "x", "[7] [\x1b[31mFTL\x1b[0m] x\n"},
		{"colours TRC", text(config.Logging{}), true, levelTrace, "x", "[7] [\x1b[33mTRC\x1b[0m] x\n"},
		{"JSON", json(config.Logging{Time: true}), true, levelInfo, `a "b"` + "\n",
			`{"time":"2026-11-20T01:02:03.000004+02:00","level":"INFO","msg":"a \"b\"\n","pid":7}` + "\n"},
		{"JSON in UTC", json(config.Logging{Time: true, TimeUTC: true}), false, levelTrace, "x",
			`{"time":"2026-11-19T23:02:03.000004Z","level":"TRACE","msg":"x","pid":7}` + "\n"},
		{"JSON without time", json(config.Logging{}), false, levelFatal, "x", `{"level":"FATAL","msg":"x","pid":7}` + "\n"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			lines := formatterOf(&test.options, process(nil), test.coloured)
			got := string(lines.appendLine([]byte("before "), entry{test.severity, moment, []byte(test.text)}))
			if got != "before "+test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// Whatever a client sends, a line of JSON is one object on one line.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{"", "x", "a\nb", "\x00\xff\u2028\"}", "Ω"} {
		f.Add(seed)
	}
	lines := newStructured(7, true, false)
	f.Fuzz(func(t *testing.T, text string) {
		line := lines.appendLine(nil, entry{levelTrace, moment, []byte(text)})
		var object struct{ Level, Msg string }
		if err := json.Unmarshal(line, &object); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		for i, b := range line {
			if b == '\n' && i != len(line)-1 {
				t.Fatalf("%q is more than one line", line)
			}
		}
		if want := string([]rune(text)); object.Msg != want || object.Level != "TRACE" {
			t.Errorf("%q became %q at %s", want, object.Msg, object.Level)
		}
	})
}
