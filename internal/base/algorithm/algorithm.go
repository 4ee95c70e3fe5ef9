package algorithm

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The supported algorithms of JWTs.
const (
	// Current is that of version 2.
	Current = "ed25519-nkey"
	// Legacy is that of version 1. Allowing it allows Current too.
	Legacy = "ed25519"
)

// IsPostQuantum reports whether a name is that of a post-quantum algorithm for JWTs.
func IsPostQuantum(name string) bool {
	return name == "ML-DSA-44" || name == "ML-DSA-65" || name == "ML-DSA-87"
}

// Allowed is the value of the option allowed_algorithms. An empty one allows all that are supported.
type Allowed []string

func (a Allowed) has(name string) bool {
	return slices.ContainsFunc(a, func(entry string) bool { return strings.EqualFold(entry, name) })
}

// Effective returns the supported algorithms that the list names or implies.
func (a Allowed) Effective() []string {
	switch {
	case a.has(Legacy):
		return []string{Legacy, Current}
	case a.has(Current):
		return []string{Current}
	}
	return nil
}

// Validate checks a list that is written in a configuration.
func (a Allowed) Validate() error {
	if len(a) == 0 {
		return errors.New("allowed_algorithms cannot be empty")
	}
	for _, name := range a {
		if !IsPostQuantum(name) && !(Allowed{Current, Legacy}).has(name) {
			return fmt.Errorf("unsupported algorithm %q in allowed_algorithms: use %q or %q", name, Current, Legacy)
		}
	}
	if a.Effective() == nil {
		return fmt.Errorf("allowed_algorithms has only post-quantum algorithms (%s), which Trellis does not support: "+
			"add %q", strings.Join(a, ", "), Current)
	}
	return nil
}

// Check returns an error if a JWT, which the caller has verified, has an algorithm that is not allowed.
func (a Allowed) Check(token string) error {
	if len(a) == 0 || a.has(Legacy) {
		return nil
	}
	var header struct{ Alg string }
	var claims struct{ Type string } // only version 1 has it there; its signature does not cover the header
	parts := strings.SplitN(token, ".", 3)
	isReadable := len(parts) == 3 && decode(parts[0], &header) && decode(parts[1], &claims)
	if isReadable && strings.EqualFold(header.Alg, Current) && claims.Type == "" {
		return nil
	}
	return fmt.Errorf("the JWT's algorithm %q is not in allowed_algorithms", Legacy)
}

func decode(part string, into any) bool {
	text, err := base64.RawURLEncoding.DecodeString(part)
	return err == nil && json.Unmarshal(text, into) == nil
}

const (
	minKeyLength = 56
	keyAlphabet  = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	keyRoles     = "OAUNCX"
)

// keyAlgorithms are the post-quantum algorithms, by the letters that follow the role of an nkey.
var keyAlgorithms = map[string]string{
	"PQ2": "ML-DSA-44", "PQ3": "ML-DSA-65", "PQ5": "ML-DSA-87", "PQW": "X-Wing with ML-DSA-44",
}

// CheckKey returns an error if a text looks like a post-quantum nkey: a public key, its ID, or a seed. The error does
// not quote it.
func CheckKey(text string) error {
	key := strings.TrimPrefix(text, "S")
	if len(key) < minKeyLength || !strings.Contains(keyRoles, key[:1]) {
		return nil
	}
	name, found := keyAlgorithms[key[1:4]]
	if !found || strings.Trim(key, keyAlphabet) != "" {
		return nil
	}
	return fmt.Errorf("post-quantum keys (%s) are not supported: use an Ed25519 or X25519 key", name)
}
