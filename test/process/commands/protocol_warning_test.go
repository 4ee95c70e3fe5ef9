//go:build integration

package commands

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var protocolRemedy = regexp.MustCompile("transform \"(\\w+)\" covers protocol subjects .*, (add|set) `(.*)`")

// selection is a transform's options in a syntax that TOML and the NATS format share.
type selection struct {
	subjects string
	except   []string // its lines
	warns    bool
}

func TestEveryRemedyForProtocolSubjectsIsAcceptedAndEndsTheWarning(t *testing.T) {
	t.Parallel()
	for name, syntax := range map[string]struct{ top, entry, bottom string }{
		"a.conf": {"jetstream {}\nmqtt { port: 1883 }\nstreaming {}\ntransforms: [\n", "{\n%s\n}\n", "]\n"},
		"a.toml": {"[jetstream]\n[mqtt]\nport = 1883\n[streaming]\n", "[[transforms]]\n%s\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := file(t, "a.js", `export default () => ({ text: "x" })`)
			all := protocolSelections()
			check := func() string {
				text := "server_name = \"a\"\n" + syntax.top
				for name, s := range all {
					text += fmt.Sprintf(syntax.entry, fmt.Sprintf(
						"name = %q\nscript = %q\non = [\"publish\", \"ingest\"]\nsubjects = [%s]\n%s",
						name, script, s.subjects, strings.Join(s.except, "\n")))
				}
				r := run(t, "-t", "-c", file(t, name, text+syntax.bottom)).expect(t, succeeds)
				return r.stdout + r.stderr
			}
			warnings := check()
			for name, s := range all {
				if strings.Contains(warnings, fmt.Sprintf("%q covers protocol", name)) != s.warns {
					t.Errorf("%s, except %s: want a warning: %t", s.subjects, s.except, s.warns)
				}
			}
			for _, remedy := range protocolRemedy.FindAllStringSubmatch(warnings, -1) {
				s := all[remedy[1]]
				if remedy[2] == "set" {
					s.except = nil
				}
				s.except = append(s.except, remedy[3])
			}
			if after := check(); strings.Contains(after, "covers protocol subjects") {
				t.Errorf("with the remedies:\n%s", after)
			}
		})
	}
}

// protocolSelections returns selections of protocol subjects, by the name of their transform. Only those that reach
// them through a leading wildcard deserve a warning.
func protocolSelections() map[string]*selection {
	all := make(map[string]*selection)
	for subjects, warns := range map[string]bool{
		`">"`: true, `"*.>"`: true, `"*.API.>"`: true, `"*.*.C.*"`: true, `"*.sess.>", "$KV.>"`: true,
		`"$JS.API.STREAM.CREATE.*"`: false, `"$JS.>", "orders.>"`: false, `"$SYS.REQ.>"`: false, `"_INBOX.>"`: false,
		`"_STAN.pub.>"`: false, `"$MQTT.>"`: false, `"$O.>"`: false,
	} {
		for _, except := range [][]string{nil, {`except = []`}, {`except = "a"`}, {`except = ["$JS.ACK.>", "b.*"]`}} {
			all[fmt.Sprint("t", len(all))] = &selection{subjects, except, warns}
		}
	}
	return all
}
