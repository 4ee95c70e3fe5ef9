package host

import "context"

// PasswordVerifier is the part of an authenticator's [Host] that [VerifyPassword] uses.
type PasswordVerifier interface {
	VerifyPassword(ctx context.Context, hash, password string) (bool, error)
}

// VerifyPassword has the broker check a password against a bcrypt, Argon2id or PBKDF2 hash in its usual text form. It
// fails if the form is unknown or the hash too costly. Only authenticators may call it; they need no grant.
func VerifyPassword(ctx context.Context, h Host, hash, password string) (bool, error) {
	if verifier, ok := h.(PasswordVerifier); ok {
		return verifier.VerifyPassword(ctx, hash, password)
	}
	return false, ErrNotGranted
}
