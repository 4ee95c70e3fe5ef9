package oidc

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// notBeforeTolerance is how far the provider's clock may be ahead.
	notBeforeTolerance = 5 * time.Minute
	// maxSeconds is the end of the year 9999 in Unix seconds. Later times count as this one.
	maxSeconds = 253402300799
)

// loginTypes are the values of the header typ, in lower case and without "application/", of ID and access tokens.
var loginTypes = []string{"", "jwt", "jws", "jose", "at+jwt", "id+jwt", "id_token+jwt"}

// otherUses are values of the claims typ, token_use and token_type, in lower case, with which providers mark tokens
// that they sign with the same key for another purpose.
var otherUses = []string{"refresh", "refresh_token", "offline", "logout"}

// checkPurpose returns an error unless a token is meant for logging in.
func checkPurpose(header jose.Header, c claims) error {
	kind, _ := header.ExtraHeaders[jose.HeaderType].(string)
	if !slices.Contains(loginTypes, strings.TrimPrefix(strings.ToLower(kind), "application/")) {
		return fmt.Errorf("a token of the type %.100q is not for logging in", kind)
	}
	for _, name := range []string{"typ", "token_use", "token_type"} {
		if use, _ := c[name].(string); slices.Contains(otherUses, strings.ToLower(use)) {
			return fmt.Errorf("a token with the claim %s: %q is not for logging in", name, use)
		}
	}
	if _, found := c["events"]; found {
		return fmt.Errorf("a token with the claim %q reports a logout or another event", "events")
	}
	if _, found := c["cnf"]; found {
		return fmt.Errorf("a token with the claim %q is bound to a key, which a login does not prove", "cnf")
	}
	return nil
}

// time returns a claim that holds Unix seconds, or the zero time if it is missing. Some providers quote the number.
func (c claims) time(name string) (time.Time, error) {
	var text json.Number
	switch value := c[name].(type) {
	case nil:
		return time.Time{}, nil
	case json.Number:
		text = value
	case string:
		text = json.Number(value)
	}
	seconds, err := text.Float64()
	if err != nil || !json.Valid([]byte(text)) { // Float64 also takes "NaN" and "Inf"
		return time.Time{}, fmt.Errorf("the token's claim %q is not a number", name)
	}
	return time.Unix(int64(min(max(seconds, 0), maxSeconds)), 0), nil
}
