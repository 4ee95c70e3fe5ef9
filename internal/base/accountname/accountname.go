package accountname

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxLength is the length of the longest name, in bytes.
const MaxLength = 128

// special has the characters with a meaning in subjects, mappings or paths.
const special = `.*>{}/\`

// Check returns an error unless name is one literal subject token, which also means nothing in a mapping or a path.
func Check(name string) error {
	switch {
	case name == "":
		return errors.New("it is empty")
	case len(name) > MaxLength:
		return fmt.Errorf("it is longer than %d bytes", MaxLength)
	case !utf8.ValidString(name):
		return errors.New("it is not UTF-8")
	case name[0] == '$':
		return errors.New(`it begins with "$"`)
	}
	for _, r := range name {
		if r == ' ' || !unicode.IsPrint(r) || strings.ContainsRune(special, r) {
			return fmt.Errorf("it contains %q", r)
		}
	}
	return nil
}

// CheckPattern returns an error unless pattern is well formed and matches some valid name.
func CheckPattern(pattern string) error {
	if strings.Count(pattern, "*") != 1 || pattern == "*" {
		return errors.New(`it must have one "*" and some fixed text, such as "c-*"`)
	}
	return Check(strings.Replace(pattern, "*", "x", 1))
}

// Matches reports whether a name, valid or not, has the form of a pattern.
func Matches(pattern, name string) bool {
	prefix, suffix, _ := strings.Cut(pattern, "*")
	return len(name) > len(prefix)+len(suffix) && strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix)
}

// Overlap reports whether some name matches both patterns.
func Overlap(a, b string) bool {
	prefixA, suffixA, _ := strings.Cut(a, "*")
	prefixB, suffixB, _ := strings.Cut(b, "*")
	beginAlike := strings.HasPrefix(prefixA, prefixB) || strings.HasPrefix(prefixB, prefixA)
	endAlike := strings.HasSuffix(suffixA, suffixB) || strings.HasSuffix(suffixB, suffixA)
	return beginAlike && endAlike
}

// Patterns are those of a configuration's templates. No two overlap.
type Patterns []string

// Of returns the pattern that a name matches, or "".
func (p Patterns) Of(name string) string {
	for _, pattern := range p {
		if Matches(pattern, name) {
			return pattern
		}
	}
	return ""
}

// Selects reports whether a list of accounts has a name or its pattern.
func (p Patterns) Selects(list []string, name string) bool {
	if slices.Contains(list, name) {
		return true
	}
	pattern := p.Of(name)
	return pattern != "" && slices.Contains(list, pattern)
}
