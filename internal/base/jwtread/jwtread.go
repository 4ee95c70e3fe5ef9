package jwtread

import (
	"errors"
	"fmt"
	"sync"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// Keys holds public keys by their IDs.
type Keys map[string]string

// KeysOf indexes public keys.
func KeysOf(public ...string) Keys {
	keys := make(Keys, len(public))
	for _, key := range public {
		keys[ID(key)] = key
	}
	return keys
}

// Has reports whether one of the keys has an ID.
func (k Keys) Has(id string) bool { return k[id] != "" }

// ID returns the ID of a public key. It returns any other text, such as an ID, unchanged.
func ID(public string) string {
	if id, err := nkeys.IDFromPublicKey(public); err == nil {
		return id
	}
	return public
}

// Account reads the JWT of an account.
func Account(text string, known Keys) (*jwt.AccountClaims, error) {
	return read[*jwt.AccountClaims](jwt.ParseUnverified, text, known, "account")
}

// largeUser is the size in bytes above which user JWTs are read one at a time. Clients send them before their login,
// and reading one can take fifty times its size. The longest keys and signatures need less.
const largeUser = 24 << 10

var readingLargeUser sync.Mutex

// User reads the JWT of a user.
func User(text string, known Keys) (*jwt.UserClaims, error) {
	if len(text) > largeUser {
		readingLargeUser.Lock()
		defer readingLargeUser.Unlock()
	}
	return read[*jwt.UserClaims](jwt.ParseUnverified, text, known, "user")
}

// Activation reads an activation token.
func Activation(text string, known Keys) (*jwt.ActivationClaims, error) {
	return read[*jwt.ActivationClaims](jwt.ParseUnverified, text, known, "activation")
}

// Response reads the response of an auth callout service.
func Response(text string, known Keys) (*jwt.AuthorizationResponseClaims, error) {
	return read[*jwt.AuthorizationResponseClaims](jwt.ParseUnverified, text, known, "an authorization response")
}

// Generic reads a JWT of any type, such as a request to delete accounts.
func Generic(text string, known Keys) (*jwt.GenericClaims, error) {
	return read[*jwt.GenericClaims](jwt.ParseGenericUnverified, text, known, "generic")
}

// Verify checks the signature of a JWT that was read before the public key of its issuer was known.
func Verify(text, public string) error {
	if !nkeys.Algorithm(public).IsPostQuantum() {
		return nil // reading has verified it
	}
	_, err := jwt.DecodeWithKey(text, public)
	return err
}

type parser func(text string) (*jwt.UnverifiedToken, error)

func read[T jwt.Claims](parse parser, text string, known Keys, kind string) (T, error) {
	var none T
	token, err := parse(text)
	if err != nil {
		return none, err
	}
	found, err := verify(token, known)
	if err != nil {
		return none, err
	}
	typed, ok := found.(T)
	if !ok {
		return none, fmt.Errorf("not %s claim", kind)
	}
	return typed, nil
}

func verify(token *jwt.UnverifiedToken, known Keys) (jwt.Claims, error) {
	if known.Has(token.Issuer()) {
		return token.VerifyWithKey(known[token.Issuer()])
	}
	found, err := token.Verify(nil)
	if errors.Is(err, jwt.ErrIssuerKeyRequired) {
		return token.UnverifiedClaims(), nil
	}
	return found, err
}
