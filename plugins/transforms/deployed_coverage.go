package transforms

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// coverageGap says in what the previous version of a transform may cover less than the fresh one, or returns "".
func coverageGap(previous, fresh *planned) string {
	equal := func(a, b string) bool { return a == b }
	unsampled := previous.description.Reads &^ fresh.description.Reads
	switch {
	case !within(fresh.On, previous.On, equal):
		return "it runs on fewer hooks"
	case !within(fresh.Subjects, previous.Subjects, selectsSubset),
		!within(previous.Except, fresh.Except, func(a, b string) bool { return subject.SubsetOf(a, b) }):
		return "it selects fewer subjects"
	case !within(fresh.Accounts, previous.Accounts, equal), len(fresh.Accounts) == 0 && len(previous.Accounts) > 0:
		return "it selects other accounts"
	case len(previous.Kinds) > 0 && (len(fresh.Kinds) == 0 || !within(fresh.Kinds, previous.Kinds, equal)):
		return "it selects fewer kinds of connections"
	case previous.failureVerdict() == transform.Unchanged && fresh.failureVerdict() != transform.Unchanged:
		return "it has on_error: pass"
	case previous.Order != fresh.Order || previous.RejectsTo != fresh.RejectsTo:
		return "it has another order or rejects_to"
	case fresh.RejectsPayload == config.NoPayload && previous.RejectsPayload != config.NoPayload:
		return "its copies on rejects_to have the original"
	case previous.Driver == fresh.Driver && previous.deployed.Digest == fresh.deployed.Digest &&
		lacksSettings(previous.Config, fresh.Config):
		return "its config lacks entries of the new one"
	case unsampled&transform.Subscriber != 0, unsampled != 0 && fresh.description.Dependence != transform.OnMessage:
		return "it reads parts of a message that the new one does not get"
	}
	return ""
}

// within reports whether each of some items is covered by one of all.
func within[T any](some, all []T, covered func(item, by T) bool) bool {
	for _, item := range some {
		if !slices.ContainsFunc(all, func(by T) bool { return covered(item, by) }) {
			return false
		}
	}
	return true
}

// selectsSubset is subject.SubsetOf for a deployed transform, whose leading wildcard skips protocol subjects.
func selectsSubset(pattern, of string) bool {
	protocol := strings.HasPrefix(pattern, "$") || strings.HasPrefix(pattern, "_")
	return subject.SubsetOf(pattern, of) && !(protocol && (of == ">" || strings.HasPrefix(of, "*")))
}

// lacksSettings reports whether fresh has a member or a list element that previous has not. Either may be nil.
func lacksSettings(previous, fresh *option.Value) bool {
	if previous == nil || fresh == nil {
		return fresh != nil && len(fresh.Fields) > 0
	}
	hasElement := func(f, p *option.Value) bool {
		return option.Same(f, p) || f.Kind == option.Map && !lacksSettings(p, f)
	}
	hasMember := func(f, p option.Field) bool { return f.Key == p.Key && !lacksSettings(p.Value, f.Value) }
	return len(fresh.List) > len(previous.List) || !within(fresh.List, previous.List, hasElement) ||
		!within(fresh.Fields, previous.Fields, hasMember)
}

// revealsMore reports whether the previous version's outputs keep a word of the input that those of the fresh version
// have removed, or pass a message that the fresh version has withheld.
func revealsMore(input transform.Message, previous, fresh []transform.Message) bool {
	if len(fresh) == 0 {
		return len(previous) > 0
	}
	before, now := countWords(previous...), countWords(fresh...)
	for word, count := range countWords(input) {
		if now[word] < min(count, before[word]) {
			return true
		}
	}
	return false
}

func countWords(messages ...transform.Message) map[string]int {
	separates := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsPunct(r) }
	counts := make(map[string]int)
	for _, m := range messages {
		for _, part := range [...][]byte{m.Subject, m.Reply, m.Header, m.Payload} {
			for word := range bytes.FieldsFuncSeq(part, separates) {
				counts[string(word)]++
			}
		}
	}
	return counts
}
