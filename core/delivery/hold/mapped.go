package hold

import (
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// WithMapped returns the patterns, and those that an account's mappings may rename to them.
func WithMapped(rules *mapping.Rules, patterns []string) []string {
	all := slices.Clone(patterns)
	for _, source := range rules.Sources() {
		for _, choice := range rules.Find([]byte(source)) {
			switch t := choice.Transform; {
			case t == nil:
			case t.Source() != source: // "a.*" hides the destinations of "a.>"
				all = append(all, source)
			default:
				all = append(all, MappedTo(patterns, source, t.Destination())...)
			}
		}
	}
	return all
}

// computedTail matches the destination of a mapping from its first token that has a function or a reference.
var computedTail = regexp.MustCompile(`[^.]*(\{\{|\$\d).*`)

// MappedTo returns patterns that cover the subjects which a mapping renames to one of the given patterns. They are
// exact if it only replaces a prefix, as the mappings of a JetStream domain do.
func MappedTo(patterns []string, source, destination string) (sources []string) {
	results := computedTail.ReplaceAllString(destination, ">")
	oldPrefix, takesTail := strings.CutSuffix(source, ">")
	newPrefix, keepsTail := strings.CutSuffix(destination, ">")
	replacesPrefix := takesTail && keepsTail && results == destination
	for _, pattern := range patterns {
		switch both, overlaps := subject.Intersection(pattern, results); {
		case overlaps && replacesPrefix:
			sources = append(sources, oldPrefix+strings.TrimPrefix(both, newPrefix))
		case overlaps:
			return []string{source}
		}
	}
	return sources
}
