package nkey

import (
	"context"
	"fmt"
	"strings"
)

// search generates keys until the public key has letters after its type prefix. Without letters it returns the first
// key.
func search(ctx context.Context, create func() (key, error), letters string, attempts int) (key, error) {
	letters = strings.ToUpper(letters)
	if strings.Trim(letters, alphabet) != "" {
		return nil, fmt.Errorf("a public key cannot contain %q: its characters are A to Z and 2 to 7", letters)
	}
	for range max(attempts, 1) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		k, err := create()
		if err != nil {
			return nil, fmt.Errorf("generating a key: %w", err)
		}
		public, err := k.PublicKey()
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(public[1:], letters) {
			return k, nil
		}
	}
	return nil, fmt.Errorf("none of %d keys has %q after its first letter", attempts, letters)
}

// alphabet holds the characters of an encoded key.
const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
