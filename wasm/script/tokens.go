//go:build !slim

package script

import (
	"slices"
	"strings"
)

// maxTokens bounds the memory of an inspection.
const maxTokens = 1 << 19

// token is a word, literal, operator or bracket of JavaScript. The text around a template's substitution is a bracket.
type token struct {
	text   string
	parent int // the index of the enclosing opening bracket, or -1
	end    int // of an opening bracket: the index of the closing one
}

type tokens []token

// is reports whether token i exists and has one of the texts.
func (ts tokens) is(i int, texts ...string) bool {
	return i >= 0 && i < len(ts) && slices.Contains(texts, ts[i].text)
}

// tokenize splits code in the bundler's formatting, and omits comments. It reports false for unbalanced brackets and
// for more than maxTokens.
func tokenize(code string) (tokens, bool) {
	var ts tokens
	open := -1
	for len(ts) <= maxTokens {
		code = skipSpaceAndComments(code)
		if code == "" {
			return ts, open < 0
		}
		text := code[:ts.nextLength(code, open)]
		code = code[len(text):]
		if strings.Contains(")]}", text[:1]) {
			if open < 0 {
				return nil, false
			}
			ts[open].end = len(ts)
			open = ts[open].parent
		}
		ts = append(ts, token{text: text, parent: open})
		if ts.is(len(ts)-1, "(", "[", "{") || strings.HasSuffix(text, "${") {
			open = len(ts) - 1
		}
	}
	return nil, false
}

func skipSpaceAndComments(code string) string {
	for {
		code = strings.TrimSpace(code)
		switch {
		case strings.HasPrefix(code, "//"):
			_, code, _ = strings.Cut(code, "\n")
		case strings.HasPrefix(code, "/*"):
			_, code, _ = strings.Cut(code[2:], "*/")
		default:
			return code
		}
	}
}

// nextLength returns the length of the token that code starts with. open is the enclosing bracket.
func (ts tokens) nextLength(code string, open int) int {
	const operators = "=<>+-*%&|^?!"
	inTemplate := open >= 0 && strings.HasSuffix(ts[open].text, "${")
	switch c := code[0]; {
	case c == '}' && inTemplate:
		return literalLength(code, '`')
	case c == '"', c == '\'', c == '`', c == '/' && !ts.isDivision(code):
		return literalLength(code, c)
	case isWordRune(rune(c)):
		return len(code) - len(strings.TrimLeftFunc(code, isWordRune))
	}
	return max(1, len(code)-len(strings.TrimLeft(code, operators)))
}

func isWordRune(r rune) bool {
	isLetter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
	isDigit := '0' <= r && r <= '9'
	return isLetter || isDigit || r == '_' || r == '$'
}

// isDivision tells a division from a regular expression. The bundler puts a space after the operator.
func (ts tokens) isDivision(code string) bool {
	spaced := strings.HasPrefix(code, "/ ") || strings.HasPrefix(code, "/= ")
	return spaced && ts.endsValue(len(ts)-1)
}

// endsValue reports whether token i can be the last of an operand.
func (ts tokens) endsValue(i int) bool {
	if i < 0 || ts.is(i, "return", "yield", "case", "const", "let", "var") {
		return false
	}
	last := rune(ts[i].text[len(ts[i].text)-1])
	return isWordRune(last) || strings.ContainsRune(")]\"'`", last) || ts.is(i, "++", "--")
}

// literalLength returns the length of a string, a regular expression, or a template up to its next substitution.
func literalLength(code string, delimiter byte) int {
	inClass := false
	for i := 1; i < len(code); i++ {
		switch c := code[i]; {
		case c == '\\':
			i++
		case c == delimiter && !inClass:
			return i + 1
		case delimiter == '`' && strings.HasPrefix(code[i:], "${"):
			return i + 2
		case delimiter == '/' && (c == '[' || c == ']'):
			inClass = c == '['
		}
	}
	return len(code)
}
