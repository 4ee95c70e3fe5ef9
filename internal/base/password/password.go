package password

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// The errors of Parse. They never contain a part of the hash, which may be a password in plain text.
var (
	ErrUnknown   = errors.New("the password hash is not in a known form of bcrypt, Argon2, scrypt or PBKDF2")
	ErrTooCostly = errors.New("the password hash is too costly")
)

const (
	maxHashLength = 1024
	// A shorter digest, as a narrow column leaves it, would match other passwords too.
	minDigestLength = 16
	maxDigestLength = 128
)

// A Hash is a stored password whose cost is within the limits.
type Hash struct {
	matches   func(password string) bool
	memoryKiB int
}

// Verify reports whether hash was made of password. It may wait for other verifications.
func Verify(hash, password string) (bool, error) {
	return VerifyContext(context.Background(), hash, password)
}

// VerifyContext is Verify with a wait that ends with ctx.
func VerifyContext(ctx context.Context, hash, password string) (bool, error) {
	parsed, err := Parse(hash)
	if err != nil {
		return false, err
	}
	return parsed.Verify(ctx, password)
}

// Parse reads the text form of a hash.
func Parse(text string) (Hash, error) {
	if len(text) > maxHashLength {
		return Hash{}, ErrUnknown
	}
	hash, err := parseForm(text)
	if err != nil {
		return Hash{}, err
	}
	return hash, checkMemory(hash.memoryKiB)
}

func parseForm(text string) (Hash, error) {
	switch {
	case strings.HasPrefix(text, "{"):
		return parseSpring(text)
	case strings.HasPrefix(text, "$6$"), strings.HasPrefix(text, "$7$"):
		return parseMosquitto(text)
	case strings.HasPrefix(text, "$2"), strings.HasPrefix(text, "bcrypt"):
		return parseBcrypt(text)
	case strings.HasPrefix(text, "$argon2"), strings.HasPrefix(text, "argon2$"):
		return parseArgon2(strings.TrimPrefix(text, "argon2"))
	case strings.HasPrefix(text, "PBKDF2$"):
		return parseMosquittoGoAuth(text)
	case strings.HasPrefix(text, "$pbkdf2"), strings.HasPrefix(text, "pbkdf2"):
		return parsePBKDF2(text)
	}
	return parseScrypt(text)
}

// Verify reports whether h was made of password. It fails only if it cannot wait longer for other verifications.
func (h Hash) Verify(ctx context.Context, password string) (bool, error) {
	release, err := reserve(ctx, h.memoryKiB)
	if err != nil {
		return false, fmt.Errorf("waiting to verify a password: %w", err)
	}
	defer release()
	return h.matches(password), nil
}
