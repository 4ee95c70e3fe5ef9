package rights

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// Field is the name of the header field. Its value has patterns, separated by spaces. Allowed ones begin with "+",
	// and denied ones with "-".
	Field = "Trellis-Rights"
	// MaxSize is the length of the longest value, in bytes.
	MaxSize = 16 << 10
	// maxComparisons bounds the work of combining two lists, of which a client may have written one.
	maxComparisons = 1 << 18
)

// Set is an immutable set of subjects. The zero value is empty.
type Set struct {
	allow, deny []string
	// topics is like allow, but covers no subject that begins with $; see auth.Subjects.TopicWildcards. The header
	// field has no form for it.
	topics []string
}

// All returns the set of all subjects.
func All() Set { return Set{allow: []string{">"}} }

// Of returns the subjects that permissions allow.
func Of(lists auth.Subjects) Set {
	if lists.Allow == nil {
		return Set{allow: All().allow, deny: lists.Deny}
	}
	if len(lists.TopicWildcards) == 0 {
		return Set{allow: lists.Allow, deny: lists.Deny}
	}
	isTopic := func(entry string) bool { return slices.Contains(lists.TopicWildcards, entry) }
	return Set{slices.DeleteFunc(slices.Clone(lists.Allow), isTopic), lists.Deny, lists.TopicWildcards}
}

// Read returns the set in a header block. A malformed value allows nothing.
func Read(block []byte) Set {
	value, found := header.Lookup(block, Field)
	switch {
	case !found:
		return All()
	case len(value) > MaxSize:
		return Set{}
	}
	var s Set
	for entry := range strings.SplitSeq(string(value), " ") {
		switch {
		case entry == "" || !subject.ValidSubscription(entry[1:]) || subject.HasSeparator([]byte(entry)):
			return Set{}
		case entry[0] == '+':
			s.allow = append(s.allow, entry[1:])
		case entry[0] == '-':
			s.deny = append(s.deny, entry[1:])
		default:
			return Set{}
		}
	}
	return s
}

// String returns the value of the header field.
func (s Set) String() string {
	if len(s.allow) == 0 {
		return "->"
	}
	text := "+" + strings.Join(s.allow, " +")
	if len(s.deny) > 0 {
		text += " -" + strings.Join(s.deny, " -")
	}
	return text
}

// Covers reports whether the set has every subject of a pattern.
func (s Set) Covers(pattern string) bool {
	allows := func(entry string) bool { return subject.SubsetOf(pattern, entry) }
	denies := func(entry string) bool { return subject.Intersects(pattern, entry) }
	isTopic := !mayHaveDollar(pattern) && slices.ContainsFunc(s.topics, allows)
	return (isTopic || slices.ContainsFunc(s.allow, allows)) && !slices.ContainsFunc(s.deny, denies)
}

// mayHaveDollar reports whether a pattern matches a subject that begins with $.
func mayHaveDollar(pattern string) bool {
	first, _, _ := strings.Cut(pattern, ".")
	return first == "*" || first == ">" || strings.HasPrefix(first, "$")
}

// Only returns those of the patterns that are valid, and that the set covers.
func (s Set) Only(patterns ...string) (kept Set) {
	for _, pattern := range patterns {
		isValid := subject.ValidSubscription(pattern) && !subject.HasSeparator([]byte(pattern))
		if isValid && s.Covers(pattern) {
			kept.allow = append(kept.allow, pattern)
		}
	}
	return kept
}

// Intersect returns the subjects that are in both sets, or none if the sets are too large to compare.
func (s Set) Intersect(other Set) Set {
	both := Set{deny: slices.Concat(s.deny, other.deny)}
	if slices.Equal(s.allow, other.allow) && len(s.topics)+len(other.topics) == 0 {
		// An import meets the rights that its own server has just added.
		both.allow = s.allow
		return both
	}
	if (len(s.allow)+len(s.topics))*(len(other.allow)+len(other.topics)) > maxComparisons {
		return Set{}
	}
	for _, pattern := range other.allow {
		both.allow = append(both.allow, within(s.allow, pattern)...)
		both.topics = append(both.topics, within(s.topics, pattern)...)
	}
	for _, pattern := range other.topics {
		both.topics = slices.Concat(both.topics, within(s.allow, pattern), within(s.topics, pattern))
	}
	return both
}

// Across returns the exporter's subjects that the set reaches through service imports, or none if there are too many
// to compare.
func (s Set) Across(imports []*exchange.Service) (reached Set) {
	if (len(s.allow)+len(s.topics)+len(s.deny))*len(imports) > maxComparisons {
		return Set{}
	}
	for _, service := range imports {
		topics := slices.DeleteFunc(within(s.topics, service.Local), mayHaveDollar)
		for _, local := range append(within(s.allow, service.Local), topics...) {
			reached.allow = append(reached.allow, string(service.AppendRemote(nil, []byte(local))))
		}
		for _, local := range within(s.deny, service.Local) {
			reached.deny = append(reached.deny, string(service.AppendRemote(nil, []byte(local))))
		}
	}
	return reached
}

// within returns the parts of a list that match a pattern.
func within(list []string, pattern string) (parts []string) {
	for _, entry := range list {
		if part, found := subject.Intersection(entry, pattern); found {
			parts = append(parts, part)
		}
	}
	return parts
}
