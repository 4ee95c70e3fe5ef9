package leaf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// sendable returns the parts of some patterns that may go to plain subscriptions of the other side, and the exceptions
// within those. Servers that lack the gate can apply the result.
func (g *gate) sendable(patterns []string) (allowed, except []string, err error) {
	for _, pattern := range sortedSet(slices.Clone(patterns)) {
		if !subject.ValidSubscription(pattern) || subject.HasSeparator([]byte(pattern)) {
			return nil, nil, fmt.Errorf("invalid subject %.64q", pattern)
		}
		if !g.maySendSome(pattern, "") {
			continue
		}
		parts := []string{pattern}
		for _, f := range []*filter{&g.outbound, &g.userReceives, &g.grantedSend} {
			lists := f.listsFor(pattern)
			if lists.Allow != nil {
				parts = intersections(parts, lists.Allow)
			}
			except = append(except, intersections(parts, lists.Deny)...)
		}
		allowed = append(allowed, parts...)
	}
	return sortedSet(allowed), sortedSet(except), nil
}

// listsFor returns the lists that decide on the subjects of a pattern.
func (f *filter) listsFor(pattern string) auth.Subjects {
	covers := func(entry string) bool { return subject.SubsetOf(pattern, entry) }
	if f.except != nil && slices.ContainsFunc(f.except.lists.Allow, covers) {
		return f.except.lists
	}
	return f.lists
}

// intersections returns the overlaps of patterns with those entries of a list that name no queue group.
func intersections(patterns, entries []string) (overlaps []string) {
	for _, pattern := range patterns {
		for _, entry := range entries {
			if both, ok := subject.Intersection(pattern, entry); ok && !strings.Contains(entry, " ") {
				overlaps = append(overlaps, both)
			}
		}
	}
	return overlaps
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
