package jwt

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/sdk/auth"
)

// scope is the permission template that a scoped signing key applies to its users.
type scope struct {
	template jwt.UserPermissionLimits
	sum      string // digest of the template
}

// newScope reads the scope of a signing key, nil for a plain key.
func newScope(s jwt.Scope) (*scope, error) {
	if s == nil {
		return nil, nil
	}
	user, ok := s.(*jwt.UserScope)
	if !ok {
		return nil, fmt.Errorf("unknown kind of scope %T", s)
	}
	content, err := json.Marshal(user.Template)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(content)
	return &scope{template: user.Template, sum: hex.EncodeToString(sum[:8])}, nil
}

var errNotEmpty = errors.New("a user of a scoped signing key has permissions or limits of its own")

// apply returns a user's permissions: the template, expanded for the user and account.
func (s *scope) apply(user *jwt.UserClaims, in *auth.Account) (jwt.UserPermissionLimits, error) {
	if !user.HasEmptyPermissions() {
		return jwt.UserPermissionLimits{}, errNotEmpty
	}
	granted := s.template
	values := &templateValues{user: user, account: in}
	for _, p := range []*jwt.Permission{&granted.Pub, &granted.Sub} {
		if err := values.fill(p); err != nil {
			return jwt.UserPermissionLimits{}, err
		}
	}
	return granted, nil
}
