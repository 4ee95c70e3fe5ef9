package sql

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// verifier computes one hash for many clients with the same credentials. The host cannot share their calls, because a
// query may depend on the client ID and the certificate. Decoys take the same path, so that they take the same time.
type verifier struct {
	secret []byte
	slots  [256]verification // by the first byte of the digest
}

// verification is the last result of a slot.
type verification struct {
	turn    chan struct{} // guards the other fields
	digest  []byte
	matches bool
}

func newVerifier() *verifier {
	v := &verifier{secret: []byte(rand.Text())}
	for i := range v.slots {
		v.slots[i].turn = make(chan struct{}, 1)
	}
	return v
}

// verify reports whether the attempt's password matches hash. stored is the text of the hash, or "" for a decoy.
func (v *verifier) verify(ctx context.Context, attempt *auth.Attempt, stored string, hash password.Hash) (bool, error) {
	mac := hmac.New(sha256.New, v.secret)
	fmt.Fprintf(mac, "%q %q %q", attempt.User, attempt.Password, stored)
	digest := mac.Sum(nil)
	slot := &v.slots[digest[0]]
	if err := wait.Take(ctx, slot.turn); err != nil {
		return false, fmt.Errorf("waiting to verify a password: %w", err)
	}
	defer func() { <-slot.turn }()
	if hmac.Equal(slot.digest, digest) {
		return slot.matches, nil
	}
	matches, err := hash.Verify(ctx, attempt.Password)
	if err != nil {
		return false, err
	}
	slot.digest = digest
	slot.matches = matches
	return matches, nil
}
