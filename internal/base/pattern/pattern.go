package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/trellismq/trellis/internal/base/budget"
)

const (
	// MaxLength limits a pattern, in bytes.
	MaxLength = 4 << 10
	// MaxSize limits [Pattern.Size].
	MaxSize = 20_000
)

// Pattern is a compiled regular expression. It is safe for concurrent use.
type Pattern struct {
	// Size approximates the number of instructions: the most steps that one character of a text can cost.
	Size int

	compiled *regexp.Regexp
}

// Compile compiles a pattern in RE2 syntax. It first takes the memory from lease, which may be nil. The caller releases
// the lease, also after an error.
func Compile(source string, lease *budget.Lease) (*Pattern, error) {
	if len(source) > MaxLength {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", MaxLength)
	}
	if lease.MayRefuse() && FoldedRanges(source) > MaxFoldedRanges {
		return nil, ErrFoldedRanges
	}
	parsing := parsingMemory(source)
	err := lease.Take(parsing)
	if err != nil {
		return nil, err
	}
	defer lease.Return(parsing)
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return nil, err
	}
	n := size(tree)
	if n > MaxSize {
		return nil, fmt.Errorf("the pattern expands to more than %d instructions", MaxSize)
	}
	if tree.MaxCap() > maxCaptures {
		source, err = withoutCaptures(source, tree.MaxCap())
		if err != nil {
			return nil, err
		}
	}
	classes := runes(tree) * memoryPerRune
	var onePass int64
	if hasStartAnchor(tree) {
		onePass = int64(n) * classes
	}
	if onePass > maxOnePass {
		source = "()" + source // only a program that starts with an anchor becomes a one-pass program
		onePass = 0
	}
	err = lease.Take(programMemory(tree, n) + int64(len(source)) + classes + onePass)
	if err != nil {
		return nil, err
	}
	compiled, err := regexp.Compile(source)
	if err != nil {
		return nil, err
	}
	return &Pattern{Size: n, compiled: compiled}, nil
}

// Match reports whether the text contains a match.
func (p *Pattern) Match(text []byte) bool { return p.compiled.Match(text) }

// MatchString reports whether the text contains a match.
func (p *Pattern) MatchString(text string) bool { return p.compiled.MatchString(text) }
