package algorithm

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"
)

// The Ed25519 algorithms of JWTs.
const (
	// Current is that of version 2.
	Current = "ed25519-nkey"
	// Legacy is that of version 1. Allowing it allows Current too.
	Legacy = "ed25519"
)

// PostQuantum lists the post-quantum signature algorithms, from the shortest keys to the longest.
var PostQuantum = []nkeys.Alg{nkeys.AlgMLDSA44, nkeys.AlgMLDSA65, nkeys.AlgMLDSA87}

// Name returns the algorithm of a key as allowed_algorithms spells it.
func Name(of nkeys.Alg) string {
	if of.IsPostQuantum() {
		return strings.ToUpper(of.String())
	}
	return of.String()
}

// IsPostQuantum reports whether a name is that of a post-quantum algorithm for JWTs.
func IsPostQuantum(name string) bool {
	return slices.ContainsFunc(PostQuantum, func(a nkeys.Alg) bool { return Name(a) == name })
}

// Allowed is the value of the option allowed_algorithms. An empty one allows all.
type Allowed []string

func (a Allowed) has(name string) bool {
	return slices.ContainsFunc(a, func(entry string) bool { return strings.EqualFold(entry, name) })
}

// Effective returns the algorithms that the list names or implies, each once and in its usual spelling.
func (a Allowed) Effective() []string {
	var names []string
	for _, name := range a {
		if !IsPostQuantum(name) {
			name = strings.ToLower(name)
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if a.has(Legacy) && !a.has(Current) {
		names = append(names, Current)
	}
	return names
}

// Validate checks a list that is written in a configuration.
func (a Allowed) Validate() error {
	if len(a) == 0 {
		return errors.New("allowed_algorithms cannot be empty")
	}
	for _, name := range a {
		if !IsPostQuantum(name) && !(Allowed{Current, Legacy}).has(name) {
			return fmt.Errorf("unsupported algorithm %q in allowed_algorithms: use %s, %s, ML-DSA-44, ML-DSA-65 or "+
				"ML-DSA-87", name, Current, Legacy)
		}
	}
	return nil
}

// Allows reports whether keys of an algorithm may sign.
func (a Allowed) Allows(of nkeys.Alg) bool {
	return len(a) == 0 || a.has(Name(of)) || of == nkeys.AlgEd25519 && a.has(Current)
}

// CheckKey returns an error if a public key, or the key with an ID, may not sign.
func (a Allowed) CheckKey(key string) error {
	if len(a) == 0 {
		return nil
	}
	if of := nkeys.Algorithm(key); !a.Allows(of) {
		return fmt.Errorf("the key's algorithm %q is not in allowed_algorithms", Name(of))
	}
	return nil
}

// Check returns an error if a JWT, which the caller has decoded, has an algorithm that is not allowed.
func (a Allowed) Check(token string) error {
	if len(a) == 0 {
		return nil
	}
	name := ofJWT(token)
	if a.has(name) || strings.EqualFold(name, Current) && a.has(Legacy) {
		return nil
	}
	return fmt.Errorf("the JWT's algorithm %q is not in allowed_algorithms", name)
}

// ofJWT returns the algorithm in a JWT's header, or "" if that cannot be read. The signature of version 1 does not
// cover the header, but the decoder refuses such a JWT with another header than Legacy.
func ofJWT(token string) string {
	part, _, _ := strings.Cut(token, ".")
	text, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return ""
	}
	var header map[string]any // a struct would also match "ALG", which the decoder ignores
	if json.Unmarshal(text, &header) != nil {
		return ""
	}
	name, _ := header["alg"].(string)
	return name
}
