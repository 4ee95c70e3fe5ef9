package intake

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// lostToken stands for a token of the source that the destination does not have as it was.
const lostToken = "_"

// Reverse returns the subject of which the mapping has made another, as far as that tells, or nil if it cannot have.
func (m *Mapping) Reverse(mapped []byte) []byte {
	if m == nil {
		return nil
	}
	wildcards, tail, matches := m.readBack(strings.Split(string(mapped), "."))
	if !matches {
		return nil
	}
	tokens, n := strings.Split(m.source, "."), 0
	for i, token := range tokens {
		switch token {
		case "*":
			n++
			tokens[i] = cmp.Or(wildcards[n], lostToken)
		case ">":
			tokens[i] = cmp.Or(tail, lostToken)
		}
	}
	return []byte(strings.Join(tokens, "."))
}

// readBack returns what the tokens of a result have of the source's wildcards, by their numbers, and of its ">".
func (m *Mapping) readBack(tokens []string) (wildcards map[int]string, tail string, matches bool) {
	wildcards = make(map[int]string)
	parts := strings.Split(m.destination.Destination(), ".")
	for i, part := range parts {
		n, isWildcard := mapping.WildcardIn(part)
		isCall, lower := strings.Contains(part, "{{"), strings.ToLower(part)
		switch {
		case i >= len(tokens):
			return nil, "", false
		case part == ">":
			return wildcards, strings.Join(tokens[i:], "."), true
		case isWildcard:
			wildcards[n] = tokens[i]
		case isCall && (strings.Contains(lower, "split") || strings.Contains(lower, "slice")):
			return wildcards, "", true // it makes any number of tokens
		case !isCall && part != tokens[i]:
			return nil, "", false
		}
	}
	return wildcards, "", len(tokens) == len(parts)
}

// Applies reports whether the mapping renames a subject.
func (m *Mapping) Applies(name []byte) bool { return m != nil && subject.Matches(m.source, name) }
