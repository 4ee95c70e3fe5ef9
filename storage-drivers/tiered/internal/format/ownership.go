package format

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Token is the content of an owner object. Stores compare tokens as text; the fields matter only to the store that has
// written one, and to its clones.
type Token struct {
	Nonce string // random
	Mount string // identifies the boot and the device under which the store ran
	Grace
}

// Grace is the period after a change of the mount, in which a store deletes no object that it had then.
type Grace struct {
	End int64  // in Unix seconds; 0 if there was none
	Seq uint64 // the last sequence of the manifest at its beginning
}

// NonceLength is the least length of a token's nonce.
const NonceLength = 14

// MaxToken is the most bytes of a token.
const MaxToken = 64

// String encodes the token. Nonce and Mount must be words of at most 24 characters together.
func (t Token) String() string { return fmt.Sprintf("%s %s %x %x", t.Nonce, t.Mount, t.End, t.Seq) }

// ParseToken decodes a token. Any other text is a token with only a nonce.
func ParseToken(text string) Token {
	var t Token
	_, err := fmt.Sscanf(text, "%s %s %x %x", &t.Nonce, &t.Mount, &t.End, &t.Seq)
	if err != nil {
		return Token{Nonce: text}
	}
	return t
}

// IsToken reports whether a store may have written a text: it begins with a nonce in base32.
func IsToken(text string) bool {
	nonce, _, _ := strings.Cut(text, " ")
	return len(nonce) >= NonceLength && strings.Trim(nonce, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// Leases lists the stores that still read the objects under another store's prefix. It maps their own prefixes to the
// ends of their leases, in Unix seconds.
type Leases map[string]int64

// Encode returns a line for each lease.
func (l Leases) Encode() (text []byte) {
	for _, holder := range slices.Sorted(maps.Keys(l)) {
		text = fmt.Appendf(text, "%s %d\n", holder, l[holder])
	}
	return text
}

// ParseLeases returns the leases that end after now. It skips malformed lines, which their holders write again.
func ParseLeases(text []byte, now int64) Leases {
	leases := Leases{}
	for line := range strings.Lines(string(text)) {
		var holder string
		var end int64
		_, err := fmt.Sscanf(line, "%s %d", &holder, &end)
		if err == nil && end > now {
			leases[holder] = end
		}
	}
	return leases
}
