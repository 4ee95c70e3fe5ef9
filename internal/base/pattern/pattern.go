package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
)

const (
	// MaxLength limits a pattern, in bytes.
	MaxLength = 4 << 10
	// MaxSize limits [Pattern.Size].
	MaxSize = 20_000
)

// Pattern is a compiled regular expression.
type Pattern struct {
	*regexp.Regexp
	// Size approximates the number of instructions: the most steps that one character of a text can cost.
	Size int
}

// Compile compiles a pattern in RE2 syntax.
func Compile(source string) (*Pattern, error) {
	if len(source) > MaxLength {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", MaxLength)
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return nil, err
	}
	n := size(tree)
	if n > MaxSize {
		return nil, fmt.Errorf("the pattern expands to more than %d instructions", MaxSize)
	}
	compiled, err := regexp.Compile(source)
	if err != nil {
		return nil, err
	}
	return &Pattern{compiled, n}, nil
}

// size cannot overflow, because the parser limits the product of nested repetitions to 1,000.
func size(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += size(sub)
	}
	if tree.Op == syntax.OpRepeat {
		n *= max(tree.Min, tree.Max, 1)
	}
	return n
}
