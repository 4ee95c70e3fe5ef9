package accountserver

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/armor"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/textfile"
)

// document is a decoded account JWT. Its issuer may be untrusted. It is immutable.
type document struct {
	key, text string
	id        string // of the JWT
	issuer    string
	issued    int64
	expires   time.Time // zero means never
	sum       [sha256.Size]byte
	principal string       // the account's own public key, which a rotation replaces
	signers   jwtread.Keys // the account's signing keys, without its own key

	revocations jwt.RevocationList // of users
}

var (
	errTooLarge     = fmt.Errorf("a JWT has at most %d bytes", jwt.MaxTokenSize)
	errWrongAccount = errors.New("the JWT belongs to another account")
)

func readDocument(text string, trusted jwtread.Keys) (*document, error) {
	_, d, err := decode(text, trusted)
	return d, err
}

// decode reads an account JWT and verifies its signature, unless that is post-quantum and its issuer untrusted.
func decode(text string, trusted jwtread.Keys) (*jwt.AccountClaims, *document, error) {
	text = strings.TrimSpace(text)
	if len(text) > jwt.MaxTokenSize {
		return nil, nil, errTooLarge
	}
	claims, err := jwtread.Account(text, trusted)
	if err != nil {
		return nil, nil, err
	}
	if slices.Contains(claims.Exports, nil) { // validating the claims may panic on it
		return nil, nil, errors.New("null export is not allowed")
	}
	d := &document{
		key: claims.Subject, text: text, id: claims.ID, issuer: claims.Issuer,
		issued: claims.IssuedAt, sum: sha256.Sum256([]byte(text)), revocations: claims.Revocations,
		principal: claims.PrincipalPublicKey(), signers: jwtread.KeysOf(claims.SigningKeys.Keys()...),
	}
	if claims.Expires != 0 {
		d.expires = time.Unix(claims.Expires, 0)
	}
	return claims, d, nil
}

// expired reports whether the JWT has expired.
func (d *document) expired(now time.Time) bool { return !d.expires.IsZero() && !d.expires.After(now) }

// publicKey returns the account's own key or the signing key with an ID, or "" if it has no such key.
func (d *document) publicKey(id string) string {
	if id == jwtread.ID(d.principal) {
		return d.principal
	}
	return d.signers[id]
}

// olderThan reports whether other replaces d when servers synchronize. Within one second, revocations decide.
func (d *document) olderThan(other *document) bool {
	order := cmp.Or(cmp.Compare(d.issued, other.issued), cmp.Compare(len(d.revocations), len(other.revocations)))
	return order < 0 || order == 0 && d.id != other.id
}

// lacksRevocationOf reports whether d admits a user JWT that other has revoked.
func (d *document) lacksRevocationOf(other *document) bool {
	for user, revoked := range other.revocations {
		if !d.revocations.IsRevoked(user, time.Unix(revoked, 0)) {
			return true
		}
	}
	return false
}

// operator holds the trusted keys. It is immutable.
type operator struct {
	text string
	keys jwtread.Keys
}

func readOperator(file string) (*operator, error) {
	text, err := readJWT(file)
	if err != nil {
		return nil, fmt.Errorf("operator: %w", err)
	}
	claims, err := jwt.DecodeOperatorClaims(text)
	if err != nil {
		return nil, fmt.Errorf("operator: %s: %w", file, err)
	}
	o := &operator{text: text, keys: jwtread.KeysOf(claims.SigningKeys...)}
	if !claims.StrictSigningKeyUsage {
		o.keys[claims.Subject] = claims.SubjectPublicKey()
	}
	return o, nil
}

// readJWT reads a file that holds one JWT, bare or decorated.
func readJWT(file string) (string, error) {
	info, err := os.Stat(file)
	if err == nil && info.Size() > 2*jwt.MaxTokenSize {
		err = fmt.Errorf("%s: %w", file, errTooLarge)
	}
	if err != nil {
		return "", err
	}
	content, err := textfile.Read(file)
	if err != nil {
		return "", err
	}
	text, err := jwt.ParseDecoratedJWT(armor.Trim(content))
	return strings.TrimSpace(text), err
}
