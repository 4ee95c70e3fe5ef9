package secret

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"regexp"
	"runtime"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
)

// bcryptForm distinguishes a hash from plain text. The four letters mark historical implementations of the same
// function.
var bcryptForm = regexp.MustCompile(`^\$2[abxy]\$\d{2}\$.*`)

// Secret is a stored password or token. The zero Secret matches only the empty string.
type Secret struct {
	text   string
	hashed bool
	start  padded            // of the text
	digest [sha256.Size]byte // of the text
}

// padded is the start of a string, padded with zeros.
type padded [64]byte

func pad(text string) (p padded) {
	copy(p[:], text)
	return p
}

// Of returns the Secret for its stored form.
func Of(stored string) Secret {
	return Secret{
		text: stored, hashed: bcryptForm.MatchString(stored), start: pad(stored), digest: sha256.Sum256([]byte(stored)),
	}
}

// Matches reports whether given is the secret. Its running time reveals nothing about a plain-text secret, and only the
// cost of a hash.
func (s Secret) Matches(given string) bool {
	if s.hashed {
		return bcrypt.CompareHashAndPassword([]byte(s.text), []byte(given)) == nil
	}
	if s.text == "" { // no need to hide this: one attempt reveals it
		return given == ""
	}
	// The comparison has a fixed length, which hides the secret's length. Digests are slower, so only long inputs use
	// them.
	if len(given) <= len(s.start) {
		input := pad(given)
		return s.start.equal(&input) && len(given) == len(s.text)
	}
	got := sha256.Sum256([]byte(given))
	return subtle.ConstantTimeCompare(s.digest[:], got[:]) == 1
}

// Verify is Matches for a driver. In a WASM module it has the broker compute a hash, which would take more fuel than a
// call has.
func (s Secret) Verify(ctx context.Context, h host.Host, given string) (bool, error) {
	if runtime.GOOS == "wasip1" && s.Cost() > 0 {
		return host.VerifyPassword(ctx, h, s.text, given)
	}
	return s.Matches(given), nil
}

// Authenticates is Verify, unless the attempt has already [Secret.Proven] the secret.
func (s Secret) Authenticates(ctx context.Context, h host.Host, attempt *auth.Attempt, given string) (bool, error) {
	if s.Proven(attempt) {
		return true, nil
	}
	return s.Verify(ctx, h, given)
}

// equal compares in constant time, eight bytes at once.
func (p *padded) equal(other *padded) bool {
	var different uint64
	for i := 0; i < len(p); i += 8 {
		different |= binary.LittleEndian.Uint64(p[i:]) ^ binary.LittleEndian.Uint64(other[i:])
	}
	return different == 0
}

// Proof identifies a hashed secret without revealing it. It is empty for plain text, which is cheap to compare again.
func (s Secret) Proof() string {
	if !s.hashed {
		return ""
	}
	return hex.EncodeToString(s.digest[:])
}

// Proven reports whether the attempt re-checks credentials that have already matched this secret, so that Matches can
// be skipped.
func (s Secret) Proven(attempt *auth.Attempt) bool {
	return s.hashed && attempt.Before != nil && attempt.Before.Proof == s.Proof()
}

// Hashed reports whether the secret is stored as a hash.
func (s Secret) Hashed() bool { return s.hashed }

// Empty reports whether the secret is the empty text.
func (s Secret) Empty() bool { return s.text == "" }

// Cost is bcrypt's work factor, 0 for plain text and for a broken hash.
func (s Secret) Cost() int {
	if !s.hashed {
		return 0
	}
	cost, err := bcrypt.Cost([]byte(s.text))
	if err != nil {
		return 0
	}
	return cost
}

// Format prints "[REDACTED]" for every verb.
func (s Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[REDACTED]") }
