package conf

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// parseNumber reads a value that begins like a number: an integer, a float, a
// timestamp, an address, or a string that merely begins with a digit. element is
// true for an element of a list.
func (p *parser) parseNumber(pos option.Position, element bool) (*option.Value, error) {
	start := p.pos
	negative := p.peek() == '-'
	if negative {
		p.next()
	}
	if p.peek() == '.' {
		p.next()
		if !negative && !isDigit(p.peek()) {
			return nil, p.fail(`A value that starts with a dot needs quotes, as in "./path"`)
		}
		return nil, p.fail("Floats must start with a digit")
	}
	if !isDigit(p.peek()) {
		return nil, p.unexpected("Expected a digit but got '%s'.")
	}
	p.skipWhile(isDigit)
	digits := p.text[start:p.pos]
	if size, err := p.parseSize(start, pos, element); size != nil || err != nil {
		return size, err
	}

	switch r := p.peek(); {
	case r == '.':
		return p.parseFraction(start, pos)
	case r == '-' && !negative:
		return p.parseTime(start, pos)
	case isScale(r):
		suffixStart := p.pos
		p.next()
		p.skipWhile(isScaleTail)
		factor, known := option.Multiplier(p.text[suffixStart:p.pos])
		if known && endsNumber(p.peek(), element) {
			return p.integer(start, digits, factor, pos)
		}
		return p.parseBare(start, pos)
	case negative, endsNumber(r, element):
		return p.integer(start, digits, 1, pos)
	default:
		p.next() // whatever it is, it belongs to the string
		return p.parseBare(start, pos)
	}
}

// parseSize reads the rest of a number with a fraction or a blank before its suffix, such as 1.5GB or 10 Gi, whose
// whole part was read. It reads nothing and returns nil if there is no such number.
func (p *parser) parseSize(start int, pos option.Position, element bool) (*option.Value, error) {
	ahead := scanner{text: p.text, pos: p.pos}
	if rest := p.text[p.pos:]; len(rest) > 1 && rest[0] == '.' && isDigit(rune(rest[1])) {
		ahead.next()
		ahead.skipWhile(isDigit)
	}
	number := p.text[start:ahead.pos]
	ahead.skipBlanks()
	suffixStart := ahead.pos
	ahead.skipWhile(unicode.IsLetter)
	suffix := p.text[suffixStart:ahead.pos]
	factor, known := option.Multiplier(suffix)
	if suffixStart == p.pos || !known || suffix == "m" || !endsNumber(ahead.peek(), element) { // 1.5m may be minutes
		return nil, nil
	}
	p.skipTo(ahead.pos)
	n, err := option.Scale(number, factor)
	if err != nil {
		return nil, p.unrepresentable("integer '%s' is out of the range", start)
	}
	return &option.Value{Kind: option.Int, Pos: pos, Int: n}, nil
}

// endsNumber reports whether r may follow an integer. A closing bracket may only
// in a list; elsewhere it makes the token a string.
func endsNumber(r rune, element bool) bool {
	switch r {
	case end, ' ', '\t', '\n', '\r', ',', ';', '}':
		return true
	case ']':
		return element
	}
	return syntax.Invisible(r)
}

// integer returns digits times factor. The token began at start.
func (p *parser) integer(start int, digits string, factor int64, pos option.Position) (*option.Value, error) {
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n > math.MaxInt64/factor || n < math.MinInt64/factor {
		return nil, p.unrepresentable("integer '%s' is out of the range", start)
	}
	return &option.Value{Kind: option.Int, Pos: pos, Int: n * factor}, nil
}

// parseFraction reads the rest of a float or, if a second point follows, of an
// address.
func (p *parser) parseFraction(start int, pos option.Position) (*option.Value, error) {
	p.next()
	if !isDigit(p.peek()) {
		return nil, p.unexpected("Floats must have a digit after the '.', but got '%s' instead.")
	}
	p.skipWhile(isDigit)
	if p.peek() == '.' {
		p.skipWhile(func(r rune) bool { return isDigit(r) || r == '.' || r == ':' || r == '-' })
		return &option.Value{Kind: option.String, Pos: pos, Text: p.text[start:p.pos]}, nil
	}
	p.skipExponent()
	f, err := strconv.ParseFloat(p.text[start:p.pos], 64)
	if err != nil {
		return nil, p.unrepresentable("float '%s' is out of the range", start)
	}
	v := &option.Value{Kind: option.Float, Pos: pos, Float: f}
	const exactDigits = 15 // that a float64 always preserves
	if p.pos-start > exactDigits {
		v.Text = p.text[start:p.pos]
	}
	return v, nil
}

// parseTime reads the rest of a timestamp, of which the year was read.
func (p *parser) parseTime(start int, pos option.Position) (*option.Value, error) {
	const form = "0000-00-00T00:00:00Z"
	if p.pos-start != len("0000") {
		p.next()
		return nil, p.fail("All ISO8601 dates must be in full Zulu form.")
	}
	for _, want := range form[len("0000"):] {
		switch r := p.peek(); {
		case want == '0' && !isDigit(r):
			return nil, p.unexpected("Expected digit in ISO8601 datetime, but found '%s' instead.")
		case want != '0' && r != want:
			return nil, p.unexpected("Expected '" + string(want) + "' in ISO8601 datetime, but found '%s' instead.")
		}
		p.next()
	}
	t, err := time.Parse(time.RFC3339, p.text[start:p.pos])
	if err != nil {
		return nil, p.unrepresentable("expected Zulu formatted DateTime, but got '%s'", start)
	}
	return &option.Value{Kind: option.Time, Pos: pos, Time: t}, nil
}

// unrepresentable returns an error about the token that began at start and was
// just read. format has one %s, which the token takes.
func (p *parser) unrepresentable(format string, start int) error {
	return &ValueError{Pos: p.position(), Text: fmt.Sprintf(format, p.text[start:p.pos])}
}

// scales are the letters that suffixes begin with.
const scales = "kmgtpe"

func isScale(r rune) bool     { return strings.ContainsRune(scales, r|0x20) }
func isScaleTail(r rune) bool { return r == 'b' || r == 'B' || r == 'i' || r == 'I' }
