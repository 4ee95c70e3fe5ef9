package jwt

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/armor"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Operator holds the claims of an operator JWT that a server uses.
type Operator struct {
	Key         string // ID of the public key
	PublicKey   string // the same as Key, unless it is post-quantum
	Name        string
	JWT         string   // without decoration
	SigningKeys []string // public keys
	// Strict operators sign with signing keys only, and so do their accounts.
	Strict bool
	// SystemAccount is the ID of the system account, empty when the JWT names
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
		PublicKey:     claims.SubjectPublicKey(),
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
	issuers   jwtread.Keys    // of account JWTs
	strict    map[string]bool // issuers whose accounts must sign with signing keys

	algorithms algorithm.Allowed
}

var errUnknownIssuer = errors.New("account JWT issuer is not trusted")

// checkSigner returns an error unless a trusted key has signed an account JWT, with an allowed algorithm.
func (t *trust) checkSigner(d *document) error {
	if !t.issuers.Has(d.issuer) {
		return errUnknownIssuer
	}
	return t.algorithms.Check(d.text)
}

func newTrust(operators []*Operator, keys []string) *trust {
	t := &trust{operators: operators, issuers: jwtread.KeysOf(keys...), strict: make(map[string]bool)}
	for _, o := range operators {
		if !o.Strict {
			t.issuers[o.Key] = o.PublicKey
		}
		for id, key := range jwtread.KeysOf(o.SigningKeys...) {
			t.issuers[id] = key
			t.strict[id] = o.Strict
		}
	}
	return t
}

// mayDelete reports whether the key with an ID may delete accounts. Only the keys of the first operator may.
func (t *trust) mayDelete(id string) bool {
	if len(t.operators) == 0 {
		return false
	}
	first := t.operators[0]
	if slices.Contains(first.SigningKeys, t.issuers[id]) {
		return true
	}
	return id == first.Key && !first.Strict
}

// forbids reports whether issuer is the identity key of a strict first operator, which must not sign accounts.
func (t *trust) forbids(issuer string) bool {
	return len(t.operators) > 0 && t.operators[0].Strict && t.operators[0].Key == issuer
}

// allowsRotation reports whether an account's ID may no longer be its key. Only a post-quantum operator rotates keys.
func (t *trust) allowsRotation() bool {
	return slices.ContainsFunc(t.operators, func(o *Operator) bool { return isPostQuantum(o.Key) })
}

func isPostQuantum(key string) bool { return nkeys.Algorithm(key).IsPostQuantum() }
