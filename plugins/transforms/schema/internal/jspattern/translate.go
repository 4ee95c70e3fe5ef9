package jspattern

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// The contents of JavaScript's classes, for RE2.
const (
	lineEnds  = "\\n\\r\u2028\u2029"
	spaces    = "\\t-\\r\u2028\u2029\ufeff\\p{Zs}"
	nonSpaces = "\x00-\x08\x0e-\x1f!-\u009f\u00a1-\u167f\u1681-\u1fff\u200b-\u2027\u202a-\u202e\u2030-\u205e" +
		"\u2060-\u2fff\u3001-\ufefe\uff00-\U0010ffff"
	anything = `\d\D`
)

// prefixOf returns a function that finds an expression at the start of a text.
func prefixOf(expression string) func(string) string {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:` + expression + `)`) })
	return func(text string) string { return compiled().FindString(text) }
}

var (
	longToken  = prefixOf(`\(\?[=!]|\{\d+(?:,\d*)?\}`)
	flagGroup  = prefixOf(`\(\?[imsU-]+[:)]`)
	posixClass = prefixOf(`\[:\^?[a-z]+:\]`)
	classAhead = prefixOf(`-\\[dDsSwWpP]`)
	longEscape = prefixOf(`\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}|` +
		`\\[ux]\{[[:xdigit:]]+\}|\\[pP]\{[\w=^]+\}|\\c[a-zA-Z]|\\0[0-7]{0,2}`)
	leadingZeros = prefixOf(`\{(?:\d+,)?0\d`)

	propertyKeys = strings.NewReplacer("{General_Category=", "{", "{gc=", "{", "{Script=", "{", "{sc=", "{")
)

// translation is a pattern as tokens of two dialects. The translator checks nothing: the engines' parsers do.
type translation struct {
	re2    []string
	strict []string // JavaScript with the flag u
	// backtracks is set if RE2 would misread the pattern, as with a back-reference.
	backtracks bool
	// extended is set for syntax that changes the meaning of other tokens, so that they are not valid.
	extended bool

	rest       string
	emptyClass bool
}

func translate(source string) *translation {
	t := &translation{rest: source}
	for t.rest != "" {
		re2, strict := t.token()
		t.re2 = append(t.re2, re2)
		t.strict = append(t.strict, strict)
	}
	return t
}

// take consumes a prefix, or one character if that is empty.
func (t *translation) take(prefix string) string {
	if prefix == "" {
		_, size := utf8.DecodeRuneInString(t.rest)
		prefix = t.rest[:size]
	}
	t.rest = t.rest[len(prefix):]
	return prefix
}

func (t *translation) token() (re2, strict string) {
	switch t.rest[0] {
	case '\\':
		return t.escape(false)
	case '[':
		return t.class()
	case '(':
		t.extended = t.extended || flagGroup(t.rest) != ""
	case '{':
		t.backtracks = t.backtracks || leadingZeros(t.rest) != ""
	case ']':
		t.extended = t.extended || t.emptyClass // RE2's []a] or [^]a]
	}
	switch token := t.take(longToken(t.rest)); token {
	case ".":
		return "[^" + lineEnds + "]", token
	case "{", "}", "]":
		return `\` + token, `\` + token
	default:
		return token, token
	}
}

func (t *translation) class() (re2, strict string) {
	var forRE2, forStrict strings.Builder
	t.take("[")
	for afterClass := false; t.rest != "" && t.rest[0] != ']'; {
		switch c := t.rest[0]; {
		case c == '\\':
			re2, strict = t.escape(true)
		case c == '[', c == '-' && (afterClass || classAhead(t.rest) != ""):
			t.extended = t.extended || posixClass(t.rest) != ""
			re2 = `\` + t.take("")
			strict = re2
		default:
			re2 = t.take("")
			strict = re2
		}
		afterClass = classAhead("-"+strict) != ""
		forRE2.WriteString(re2)
		forStrict.WriteString(strict)
	}
	re2 = forRE2.String()
	t.emptyClass = t.emptyClass || re2 == "" || re2 == "^"
	switch re2 {
	case "":
		re2 = "^" + anything
	case "^":
		re2 = anything
	}
	end := t.take("")
	return "[" + re2 + end, "[" + forStrict.String() + end
}

func (t *translation) escape(inClass bool) (re2, strict string) {
	if long := longEscape(t.rest); long != "" {
		return translateLongEscape(t.take(long))
	}
	t.take(`\`)
	letter := t.take("")
	token := `\` + letter
	c, _ := utf8.DecodeRuneInString(letter)
	bracketed := func(class string) string {
		if inClass {
			return class
		}
		return "[" + class + "]"
	}
	switch {
	case letter == "":
	case c == 's':
		return bracketed(spaces), token
	case c == 'S':
		return bracketed(nonSpaces), token
	case c == 'b' && inClass:
		return literal('\b')
	case c == 'Q':
		t.extended = true
	case c >= '1' && c <= '9':
		t.backtracks = true
	case c > unicode.MaxASCII:
		return letter, letter
	case !unicode.IsLetter(c):
		_, strict = literal(c)
		return token, strict
	}
	return token, token
}

func translateLongEscape(token string) (re2, strict string) {
	number := func(digits string, base int) rune {
		n, _ := strconv.ParseInt(strings.Trim(digits, "{}"), base, 32) // the engines refuse the value of an overflow
		return rune(n)
	}
	switch token[1] {
	case 'p', 'P':
		return propertyKeys.Replace(token), token
	case 'c':
		return literal(rune(token[2] % 32))
	case '0':
		return literal(number(token[1:], 8))
	}
	high, low, pair := strings.Cut(token[2:], `\u`)
	if pair {
		return literal(utf16.DecodeRune(number(high, 16), number(low, 16)))
	}
	return literal(number(high, 16))
}

func literal(c rune) (re2, strict string) { return fmt.Sprintf(`\x{%x}`, c), fmt.Sprintf(`\u{%x}`, c) }
