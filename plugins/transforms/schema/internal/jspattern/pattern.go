package jspattern

import (
	"errors"
	"fmt"
	"math/bits"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"
	backtracksyntax "github.com/dlclark/regexp2/v2/syntax"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
)

const (
	// Timeout limits one match of a pattern that backtracks. The engine reads its clock every 100 ms.
	Timeout = 50 * time.Millisecond
	// maxStack limits the backtracking stack, in words.
	maxStack = 1 << 20
	// backtrackingMemory is the size of that stack in bytes. A pattern keeps it for its next match.
	backtrackingMemory = maxStack * bits.UintSize / 8
)

var (
	// ErrLimit means that a match has no verdict, because it takes too much time or memory.
	ErrLimit = errors.New("a pattern backtracks too much")

	errTooLong = fmt.Errorf("the pattern is longer than %d bytes", pattern.MaxLength)
)

// Pattern is a compiled regular expression. It is safe for concurrent use.
type Pattern struct {
	// Size approximates the steps that one character of a text can cost, without backtracking.
	Size int

	source       string
	conditions   []condition
	backtracking *regexp2.Regexp // set instead of conditions
}

// condition is an RE2 pattern with the verdict that it must give.
type condition struct {
	source   string
	want     bool
	compiled *pattern.Pattern
}

// Compile compiles a pattern, with memory from lease, which may be nil.
func Compile(source string, lease *budget.Lease) (*Pattern, error) {
	if lease.MayRefuse() && pattern.FoldedRanges(source) > pattern.MaxFoldedRanges {
		return nil, pattern.ErrFoldedRanges
	}
	conditions, backtracking, err := parse(source)
	if err != nil {
		return nil, err
	}
	p := &Pattern{source: source, conditions: conditions}
	for i, c := range conditions {
		conditions[i].compiled, err = pattern.Compile(c.source, lease)
		if err != nil {
			return nil, err
		}
		p.Size += conditions[i].compiled.Size
		if p.Size > pattern.MaxSize {
			return nil, fmt.Errorf("the pattern expands to more than %d instructions", pattern.MaxSize)
		}
	}
	if conditions != nil {
		return p, nil
	}
	err = lease.Take(backtrackingMemory)
	if err != nil {
		return nil, err
	}
	p.backtracking, err = regexp2.Compile(backtracking, regexp2.ECMAScript|regexp2.Unicode,
		regexp2.OptionMaxBacktrackingStackSize(maxStack))
	if err != nil {
		return nil, err
	}
	p.backtracking.MatchTimeout = Timeout
	p.Size = len(source)
	return p, nil
}

// Check returns an error unless source is a pattern. It compiles nothing.
func Check(source string) error {
	if pattern.FoldedRanges(source) > pattern.MaxFoldedRanges {
		return pattern.ErrFoldedRanges
	}
	_, _, err := parse(source)
	return err
}

// parse returns either the conditions that are equivalent to a pattern, or its source for regexp2.
func parse(source string) (conditions []condition, backtracking string, err error) {
	if len(source) > pattern.MaxLength {
		return nil, "", errTooLong
	}
	t := translate(source)
	verbatim := condition{source: source, want: true}
	if t.extended && !verbatim.invalid() {
		return []condition{verbatim}, "", nil
	}
	conditions = splitLookaheads(t.re2)
	if !t.backtracks && !t.extended && !slices.ContainsFunc(conditions, condition.invalid) {
		return conditions, "", nil
	}
	backtracking = strings.Join(t.strict, "")
	if t.extended {
		backtracking = source
	}
	options := backtracksyntax.ParseOptions{RegexOptions: backtracksyntax.ECMAScript | backtracksyntax.Unicode}
	_, err = backtracksyntax.Parse(backtracking, options)
	if err != nil && !verbatim.invalid() { // such as an octal escape
		return []condition{verbatim}, "", nil
	}
	return nil, backtracking, err
}

func (c condition) invalid() bool {
	if len(c.source) > pattern.MaxLength {
		return true
	}
	_, err := syntax.Parse(c.source, syntax.Perl)
	return err != nil
}

// splitLookaheads turns the tokens of ^(?=A)(?!B)C into the conditions ^A, not ^B and ^C.
func splitLookaheads(tokens []string) (conditions []condition) {
	if len(tokens) < 2 || tokens[0] != "^" || !isLookahead(tokens[1]) || indexOutsideGroups(tokens, "|") >= 0 {
		return []condition{{source: strings.Join(tokens, ""), want: true}}
	}
	anchored := func(tokens []string) string { return "^(?:" + strings.Join(tokens, "") + ")" }
	rest := tokens[1:]
	for len(rest) > 0 && isLookahead(rest[0]) {
		end := 1 + indexOutsideGroups(rest[1:], ")")
		if end == 0 || indexOutsideGroups(rest[end+1:], ")") >= 0 {
			break // unbalanced
		}
		conditions = append(conditions, condition{source: anchored(rest[1:end]), want: rest[0] == "(?="})
		rest = rest[end+1:]
	}
	return append(conditions, condition{source: anchored(rest), want: true})
}

func isLookahead(token string) bool { return token == "(?=" || token == "(?!" }

func indexOutsideGroups(tokens []string, wanted string) int {
	depth := 0
	for i, token := range tokens {
		switch {
		case depth == 0 && token == wanted:
			return i
		case strings.HasPrefix(token, "("):
			depth++
		case token == ")":
			depth--
		}
	}
	return -1
}

// String returns the source.
func (p *Pattern) String() string { return p.source }

// Backtracks reports whether a match can take more than linear time.
func (p *Pattern) Backtracks() bool { return p.backtracking != nil }

// Match reports whether the text contains a match. Its error is ErrLimit.
func (p *Pattern) Match(text []byte) (bool, error) {
	if p.Backtracks() {
		matches, err := p.backtracking.MatchString(string(text))
		if err != nil {
			return false, ErrLimit
		}
		return matches, nil
	}
	for _, c := range p.conditions {
		if c.compiled.Match(text) != c.want {
			return false, nil
		}
	}
	return true, nil
}
