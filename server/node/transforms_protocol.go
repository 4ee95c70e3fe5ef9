package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
	"github.com/trellismq/trellis/sdk/transform"
)

// protocolFamily is a set of subjects that carry a protocol's own messages.
type protocolFamily struct {
	pattern string // covers the family; the warning suggests it for except
	content string
	// used are the parts of the family that matter. They are narrower than pattern, so that "*.orders" overlaps none.
	used []string
	// stored families pass only the ingest hook, and the others only the remaining hooks.
	stored  bool
	enabled func(*config.Options) bool // nil means always
}

var protocolFamilies = []protocolFamily{
	{pattern: "$JS.>", content: "JetStream requests", used: []string{"$JS.API.>", "$JS.ACK.>", "$JS.FC.>"}},
	{pattern: "$SYS.>", content: "system requests", used: []string{"$SYS.REQ.>"}},
	{pattern: "_INBOX.>", content: "responses", used: []string{"_INBOX.0", "_INBOX.0.0"}},
	{
		pattern: "_STAN.>", content: "NATS Streaming requests", used: []string{"_STAN.discover.>", "_STAN.pub.>"},
		enabled: func(o *config.Options) bool { return o.Streaming != nil },
	},
	{
		pattern: "$MQTT.>", content: "MQTT sessions", used: []string{"$MQTT.sess.>"},
		stored: true, enabled: configured.MQTT,
	},
}

// coveredBy reports whether a transform sees messages of the family through a leading wildcard.
func (f *protocolFamily) coveredBy(t *config.Transform) bool {
	passes := func(hook string) bool {
		return hook != config.ConsumerHook && f.stored == (hook == transform.OnIngest.String())
	}
	return slices.ContainsFunc(t.On, passes) && wildcardSelects(t, f.used)
}

// wildcardSelects reports whether a transform sees any of the wanted subjects through a leading wildcard. A pattern
// that begins with their own first token selects them on purpose, and an except would leave nothing of it.
func wildcardSelects(t *config.Transform, wanted []string) bool {
	for _, selected := range t.Subjects {
		first, _, _ := strings.Cut(selected, ".")
		if !subject.HasWildcard(first) {
			continue
		}
		for _, used := range wanted {
			both, overlaps := subject.Intersection(selected, used)
			excepted := func(except string) bool { return subject.SubsetOf(both, except) }
			if overlaps && !slices.ContainsFunc(t.Except, excepted) {
				return true
			}
		}
	}
	return false
}

// protocolWarnings returns a line for each transform that covers protocol subjects.
func protocolWarnings(o *config.Options) (lines []string) {
	for _, t := range o.Transforms {
		var contents, patterns []string
		for _, f := range protocolFamilies {
			if (f.enabled == nil || f.enabled(o)) && f.coveredBy(t) {
				contents = append(contents, f.content)
				patterns = append(patterns, f.pattern)
			}
		}
		verb := "add"
		if len(t.Except) > 0 || t.Written.Has("except") { // a second except would be refused
			verb = "set"
		}
		if len(patterns) > 0 {
			lines = append(lines, fmt.Sprintf(
				"%s: transform %q covers protocol subjects (%s); to skip them, %s %s",
				t.Written.PosOf("subjects"), t.Name, strings.Join(contents, ", "), verb,
				syntaxOf(o).Format(snippet.Set("except", slices.Concat(t.Except, patterns)))))
		}
	}
	return lines
}

func (n *Node) warnOfSelections(o *config.Options) {
	for _, line := range append(protocolWarnings(o), transformcheck.Warnings(o)...) {
		n.log.Warnf("%s", line)
	}
}
