package option

import (
	"errors"
	"math/big"
	"strings"
	"unicode"
)

// Multiplier returns what a suffix of an integer, in any letter case, multiplies
// it by: k, m, g, t, p and e stand for powers of 1000, and the same letters
// followed by b, i or ib for powers of 1024. It reports false for anything else.
func Multiplier(suffix string) (factor int64, ok bool) {
	factor, ok = multipliers[strings.ToLower(suffix)]
	return factor, ok
}

var multipliers = func() map[string]int64 {
	table := make(map[string]int64)
	decimal, binary := int64(1), int64(1)
	for _, scale := range []string{"k", "m", "g", "t", "p", "e"} {
		decimal *= 1000
		binary *= 1024
		table[scale] = decimal
		for _, tail := range []string{"b", "i", "ib"} {
			table[scale+tail] = binary
		}
	}
	return table
}()

// Errors of Scale.
var (
	errNotDecimal = errors.New("does not begin with a decimal number")
	errRange      = errors.New("is out of range")
)

// maxDecimalLength bounds the work for one number. An int64 has 19 digits.
const maxDecimalLength = 64

// Scale returns a decimal number such as "-3" or "1.5" times a factor, rounded towards zero. It fails if the text is no
// such number, or the product does not fit.
func Scale(number string, factor int64) (int64, error) {
	unsigned := strings.TrimLeft(number, "+-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	if len(number) > len(unsigned)+1 || whole+fraction == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return 0, errNotDecimal
	}
	if len(number) > maxDecimalLength {
		return 0, errRange
	}
	product, _ := new(big.Int).SetString(strings.Replace(number, ".", "", 1), 10) // checked above
	product.Mul(product, big.NewInt(factor))
	product.Quo(product, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(len(fraction))), nil))
	if !product.IsInt64() {
		return 0, errRange
	}
	return product.Int64(), nil
}

// cutSuffix splits a text before the letters at its end, and drops the blanks of any kind around both parts.
func cutSuffix(text string) (number, suffix string) {
	isBlank := func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }
	text = strings.TrimFunc(text, isBlank)
	number = strings.TrimRightFunc(text, unicode.IsLetter)
	return strings.TrimRightFunc(number, isBlank), text[len(number):]
}

// parseSuffixed parses a number with a mandatory suffix, written as a string in a syntax whose integers have no
// suffixes.
func parseSuffixed(text string) (int64, bool) {
	number, suffix := cutSuffix(text)
	factor, ok := Multiplier(suffix)
	if !ok {
		return 0, false
	}
	n, err := Scale(number, factor)
	return n, err == nil
}
