package pattern

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"sync"
)

// maxCaptures is how many capturing groups a compiled pattern keeps. Each thread of the matcher has room for all.
const maxCaptures = 4

var errCaptures = errors.New("the pattern has too many capturing groups; write (?:...)")

// token matches the start of a group, and the quotations, escapes and classes in which a parenthesis is a character.
var token = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]|\(\?P?<\w+>|\(\??`)
})

// withoutCaptures makes all of the given number of capturing groups plain ones.
func withoutCaptures(source string, captures int) (string, error) {
	replaced := 0
	plain := token().ReplaceAllStringFunc(source, func(found string) string {
		if !strings.HasPrefix(found, "(") || found == "(?" {
			return found
		}
		replaced++
		return "(?:"
	})
	// If no group is left and the count is right, nothing else has been replaced.
	tree, err := syntax.Parse(plain, syntax.Perl)
	if err != nil || tree.MaxCap() > 0 || replaced != captures {
		return "", errCaptures
	}
	return plain, nil
}
