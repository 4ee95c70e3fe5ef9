package protovalidator

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/budget"
)

// Limits on the sources of a schema. The compiler builds the full name of every declaration, so long names in deep
// nesting would take gigabytes.
const (
	maxTokens     = 100_000
	maxNesting    = 64
	maxNameLength = 256
)

// Upper bounds on the memory of a compilation, in bytes.
const (
	memoryPerToken = 512
	// maxPackageLength is the compiler's limit, and nameCopies how often it keeps the full name of a declaration.
	maxPackageLength = 512
	nameCopies       = 3
)

// sourceBudget checks sources against the limits, and reserves their memory, before they are compiled.
type sourceBudget struct {
	tokens int
	taken  int64 // from lease
	lease  *budget.Lease
}

func (b *sourceBudget) spend(source string) error {
	var depth, longestName int
	memory := int64(len(source))
	for source != "" {
		n, counts := nextToken(source)
		switch c := source[0]; {
		case strings.IndexByte("{[<", c) >= 0:
			depth++
		case strings.IndexByte("}]>", c) >= 0:
			depth = max(depth-1, 0)
		case isNameByte(c) && n > maxNameLength:
			return fmt.Errorf("a name is longer than %d characters", maxNameLength)
		case isNameByte(c):
			longestName = max(longestName, n)
		}
		if source[0] == '=' || source[0] == '{' { // a declaration
			memory += int64(nameCopies * (maxPackageLength + (depth+1)*(longestName+1)))
		}
		if counts {
			b.tokens++
			memory += memoryPerToken
		}
		if depth > maxNesting {
			return fmt.Errorf("nested deeper than %d levels", maxNesting)
		}
		if b.tokens > maxTokens {
			return fmt.Errorf("has more than %d tokens", maxTokens)
		}
		source = source[n:]
	}
	err := b.lease.Take(memory)
	if err == nil {
		b.taken += memory
	}
	return err
}

// The memory of a validator without its names, in bytes. The tests compare it with the heap.
const (
	memoryPerType      = 320
	memoryPerField     = 128
	memoryPerEnumValue = 24
)

// memory estimates what stays of a compilation, in bytes.
func (known messageTypes) memory() int64 {
	total := 0
	for name, converted := range known {
		total += memoryPerType + len(name)
		switch converted := converted.(type) {
		case map[int32]bool:
			total += memoryPerEnumValue * len(converted)
		case *messageType:
			for _, f := range converted.fields {
				total += memoryPerField + len(name) + len(f.name) // the name may be a part of the full one
			}
		}
	}
	return int64(total)
}

// nextToken returns the length of the token, blank or comment at the start of source, and whether it is a token.
func nextToken(source string) (length int, isToken bool) {
	through := func(end string) int {
		if i := strings.Index(source[2:], end); i >= 0 {
			return 2 + i + len(end)
		}
		return len(source)
	}
	n := 1
	switch c := source[0]; {
	case c <= ' ':
		return 1, false
	case strings.HasPrefix(source, "//"):
		return through("\n"), false
	case strings.HasPrefix(source, "/*"):
		return through("*/"), false
	case c == '"' || c == '\'':
		for ; n < len(source) && source[n] != c && source[n] != '\n'; n++ {
			if source[n] == '\\' {
				n++
			}
		}
		n = min(n+1, len(source))
	case isNameByte(c):
		for n < len(source) && isNameByte(source[n]) {
			n++
		}
	}
	return n, true
}

func isNameByte(c byte) bool { return c == '_' || c-'0' <= 9 || (c|0x20)-'a' < 26 }
