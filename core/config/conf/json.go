package conf

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/trellismq/trellis/sdk/option"
)

// notationOf returns the notation of a value that was just read, given its text in the file.
func (p *parser) notationOf(v *option.Value, written string) option.Notation {
	isNull := written == "null"
	hasSuffix := v.Kind == option.Int && v.Variable == nil && strings.ContainsFunc(written, unicode.IsLetter)
	isString := v.Kind == option.String || v.Variable != nil
	switch {
	case hasSuffix, isNull && !p.inJSON:
		return option.AmbiguousNotation
	case p.inJSON && (isNull || !isString):
		return option.JSONNotation
	}
	return 0
}

// takesJSON reports whether the value may have syntax that only JSON has. That of an environment variable may not,
// because some options take a text that does not parse literally.
func (p *parser) takesJSON() bool { return p.inJSON && len(p.world.expanding) == 0 }

var shortEscapes = map[string]string{`\/`: "/", `\b`: "\b", `\f`: "\f"}

// quotedEscape is escape within double quotes.
func (p *parser) quotedEscape() (string, error) {
	start := p.text[p.pos:min(p.pos+2, len(p.text))]
	meant, isShort := shortEscapes[start]
	switch {
	case p.takesJSON() && isShort:
		p.skipTo(p.pos + len(start))
		return meant, nil
	case p.takesJSON() && start == `\u`:
		return p.unicodeEscape()
	}
	return p.escape()
}

// unicodeEscape reads \uXXXX, or two of them that are a surrogate pair.
func (p *parser) unicodeEscape() (string, error) {
	r, ok := p.codeUnit()
	if !ok {
		return "", p.fail(`Expected four hexadecimal digits after '\u'`)
	}
	if !utf16.IsSurrogate(r) {
		return string(r), nil
	}
	low, _ := p.codeUnit() // 0 completes no pair
	r = utf16.DecodeRune(r, low)
	if r == unicode.ReplacementChar {
		return "", p.fail(`Expected both halves of a surrogate pair, as in '\ud83d\ude00'`)
	}
	return string(r), nil
}

// codeUnit reads \uXXXX, or nothing if that does not follow.
func (p *parser) codeUnit() (rune, bool) {
	const length = 4
	digits, found := strings.CutPrefix(p.text[p.pos:], `\u`)
	if !found || len(digits) < length {
		return 0, false
	}
	unit, err := strconv.ParseUint(digits[:length], 16, 16)
	if err != nil {
		return 0, false
	}
	p.skipTo(p.pos + len(`\u`) + length)
	return rune(unit), true
}

// skipExponent reads the exponent of a float, if it may have one.
func (p *parser) skipExponent() {
	ahead := scanner{text: p.text, pos: p.pos}
	if !p.takesJSON() || unicode.ToLower(ahead.next()) != 'e' {
		return
	}
	if r := ahead.peek(); r == '+' || r == '-' {
		ahead.next()
	}
	if isDigit(ahead.peek()) {
		ahead.skipWhile(isDigit)
		p.skipTo(ahead.pos)
	}
}
