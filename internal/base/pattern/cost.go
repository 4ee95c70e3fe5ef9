package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
)

// Upper bounds on memory, in bytes. The tests compare them with the heap.
const (
	baseMemory = 1 << 10
	// memoryPerByte covers the nodes that the parser makes of the source, and classMemory a class such as \pL.
	memoryPerByte = 160
	classMemory   = 16 << 10
	// memoryPerNode is for a node of the syntax tree, which the instructions keep alive.
	memoryPerNode = 128
	// memoryPerStep covers the instructions of one unit of Pattern.Size, and matcherPerStep the threads at them.
	memoryPerStep  = 96
	matcherPerStep = 224
	// smallMatcher is the Pattern.Size up to which a matcher is not charged. All patterns share a few of those.
	smallMatcher = 128
	// memoryPerRune is for one end of a range in a class.
	memoryPerRune = 8
	// maxOnePass is the most that the tables of a one-pass program may take.
	maxOnePass = 32 << 10
)

// MaxFoldedRanges limits the result of [FoldedRanges] for new work.
const MaxFoldedRanges = 16

// ErrFoldedRanges refuses patterns that would take seconds to parse.
var ErrFoldedRanges = fmt.Errorf("(?i) is used with more than %d ranges of characters above U+04FF", MaxFoldedRanges)

var (
	ignoresCase = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\(\?[imsU]*i`) })
	wideRange   = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`-(?:\\x\{0*(?:[5-9A-Fa-f]\w\w|[1-9A-Fa-f]\w{3,})\}|[^\x00-\x{4FF}])`)
	})
)

// FoldedRanges bounds the number of wide ranges whose case a pattern ignores. The parser visits each of their
// characters, which takes milliseconds for one range.
func FoldedRanges(source string) int {
	if !strings.Contains(source, "(?") || !ignoresCase().MatchString(source) {
		return 0
	}
	return len(wideRange().FindAllStringIndex(source, -1))
}

// parsingMemory bounds the memory of a pattern's syntax tree before there is one.
func parsingMemory(source string) int64 {
	classes := strings.Count(source, `\p`) + strings.Count(source, `\P`)
	return int64(len(source)*memoryPerByte + classes*classMemory)
}

// programMemory returns the memory of a compiled pattern of so many steps, without its classes and one-pass tables.
func programMemory(tree *syntax.Regexp, steps int) int64 {
	bytes := baseMemory + nodes(tree)*memoryPerNode + steps*memoryPerStep
	if steps > smallMatcher {
		bytes += steps * matcherPerStep
	}
	return int64(bytes)
}

func nodes(tree *syntax.Regexp) int {
	n := 1
	for _, sub := range tree.Sub {
		n += nodes(sub)
	}
	return n
}

// hasStartAnchor reports whether a pattern may become a one-pass program.
func hasStartAnchor(tree *syntax.Regexp) bool {
	return tree.Op == syntax.OpBeginText || slices.ContainsFunc(tree.Sub, hasStartAnchor)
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

// runes counts the runes of the literals and classes. The repetitions of a class share them.
func runes(tree *syntax.Regexp) int64 {
	n := int64(cap(tree.Rune))
	for _, sub := range tree.Sub {
		n += runes(sub)
	}
	return n
}
