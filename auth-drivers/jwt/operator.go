package jwt

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/armor"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Operator holds the claims of an operator JWT that a server uses.
type Operator struct {
	Key         string // public key
	Name        string
	JWT         string // without decoration
	SigningKeys []string
	// Strict operators sign with signing keys only, and so do their accounts.
	Strict bool
	// SystemAccount is the public key of the system account, empty when the JWT names
	// none.
	SystemAccount string
	// AccountServer is the URL of a server of account JWTs, empty for none.
	AccountServer string
	// ServerVersion is the minimum server version, empty for any.
	ServerVersion string
	Issued        time.Time
	Expires       time.Time // zero means never
}

// jwtPrefix is the start of every JWT.
const jwtPrefix = "eyJ"

// ReadOperator reads an operator JWT, from a file or inline, bare or decorated. Its times are not checked: it is
// trusted because the configuration names it.
func ReadOperator(source string) (*Operator, error) {
	text := source
	content, err := textfile.Read(source)
	switch {
	case err == nil:
		text, err = jwt.ParseDecoratedJWT(armor.Trim(content))
		if err != nil {
			return nil, fmt.Errorf("operator JWT in %s: %w", source, err)
		}
	case !strings.HasPrefix(source, jwtPrefix):
		return nil, fmt.Errorf("operator JWT: %w", err)
	}
	claims, err := jwt.DecodeOperatorClaims(strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("operator JWT: %w", err)
	}
	issues := jwt.CreateValidationResults()
	claims.Validate(issues)
	if issues.IsBlocking(false) {
		return nil, fmt.Errorf("invalid operator JWT: %v", issues.Errors())
	}
	return &Operator{
		Key:           claims.Subject,
		Name:          claims.Name,
		JWT:           strings.TrimSpace(text),
		SigningKeys:   claims.SigningKeys,
		Strict:        claims.StrictSigningKeyUsage,
		SystemAccount: claims.SystemAccount,
		AccountServer: claims.AccountServerURL,
		ServerVersion: claims.AssertServerVersion,
		Issued:        grants.Unix(claims.IssuedAt),
		Expires:       grants.Unix(claims.Expires),
	}, nil
}

// trust holds the trusted keys. It is immutable.
type trust struct {
	operators []*Operator
	issuers   map[string]bool // of account JWTs
	strict    map[string]bool // issuers whose accounts must sign with signing keys

	algorithms algorithm.Allowed
}

var errUnknownIssuer = errors.New("account JWT issuer is not trusted")

// checkSigner returns an error unless a trusted key has signed an account JWT, with an allowed algorithm.
func (t *trust) checkSigner(d *document) error {
	if !t.issuers[d.issuer] {
		return errUnknownIssuer
	}
	return cmp.Or(algorithm.CheckKey(d.key), t.algorithms.Check(d.text))
}

func newTrust(operators []*Operator, keys []string) *trust {
	t := &trust{operators: operators, issuers: make(map[string]bool), strict: make(map[string]bool)}
	for _, key := range keys {
		t.issuers[key] = true
	}
	for _, o := range operators {
		if !o.Strict {
			t.issuers[o.Key] = true
		}
		for _, key := range o.SigningKeys {
			t.issuers[key] = true
			t.strict[key] = o.Strict
		}
	}
	return t
}

// mayDelete reports whether a key may delete accounts. Only the keys of the first operator may.
func (t *trust) mayDelete(key string) bool {
	if len(t.operators) == 0 {
		return false
	}
	first := t.operators[0]
	if slices.Contains(first.SigningKeys, key) {
		return true
	}
	return key == first.Key && !first.Strict
}

// forbids reports whether issuer is the identity key of a strict first operator, which must not sign accounts.
func (t *trust) forbids(issuer string) bool {
	return len(t.operators) > 0 && t.operators[0].Strict && t.operators[0].Key == issuer
}
