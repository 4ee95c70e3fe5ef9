package reserved

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
)

// Covers reports whether the rule applies to a subject.
func (r Rule) Covers(name []byte) bool {
	if len(name) == 0 || (name[0] != '$' && name[0] != '_') {
		return false
	}
	for i := range columns[r] {
		if columns[r][i].matches(name) {
			return true
		}
	}
	return false
}

// Rows yields the rows that have the rule.
func (r Rule) Rows() iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, row := range table {
			if slices.Contains(row.Rules, r) && !yield(row) {
				return
			}
		}
	}
}

// matcher is a compiled Row.Prefix.
type matcher struct {
	start      string
	afterToken string // what follows "*.", or ""
	minLength  int
}

var columns = compile()

func compile() (byRule [numRules][]matcher) {
	for _, row := range table {
		start, afterToken, _ := strings.Cut(row.Prefix, "*.")
		m := matcher{start: strings.TrimSuffix(start, ">"), afterToken: afterToken, minLength: len(start)}
		for _, r := range row.Rules {
			byRule[r] = append(byRule[r], m)
		}
	}
	return byRule
}

func (m *matcher) matches(name []byte) bool {
	if len(name) < m.minLength || !header.HasPrefix(name, m.start) {
		return false
	}
	if m.afterToken == "" {
		return true
	}
	_, rest, _ := bytes.Cut(name[len(m.start):], []byte{'.'})
	return header.HasPrefix(rest, m.afterToken)
}
