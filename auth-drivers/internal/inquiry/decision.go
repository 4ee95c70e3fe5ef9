package inquiry

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Place is the account that a user is bound to, and the user's permissions there.
type Place struct {
	Account string
	Signer  string // public key of the user's issuer
	Granted *jwt.UserPermissionLimits
	// Proof is copied to the identity.
	Proof string
}

// Decide calls the service and returns the verdict. place chooses the account of the issued user, or returns a
// *[Refusal] or the error that prevented the choice. A refusal is logged and reported to the service's account. A
// missing response is reported too, without a reason. Decide waits until ctx ends.
func (s *Service) Decide(
	ctx context.Context, h host.Host, attempt *auth.Attempt, place func(*jwt.UserClaims) (*Place, error),
) (auth.Verdict, error) {
	key, err := userKey(attempt.Before)
	if err != nil {
		return auth.Verdict{}, err
	}
	verdict, err := s.decide(ctx, h, attempt, key, place)
	var refusal *Refusal
	switch {
	case errors.As(err, &refusal):
		h.Log().Warn(refusal.Text)
		return auth.Verdict{
			Outcome: auth.Reject,
			Reason:  refusal.Reason,
			Detail:  refusal.Text,
			Account: s.Account,
			Missing: refusal.Missing,
		}, nil
	case err != nil:
		return auth.Verdict{Account: s.Account}, err
	}
	return verdict, nil
}

func (s *Service) decide(
	ctx context.Context, h host.Host, attempt *auth.Attempt, key string, place func(*jwt.UserClaims) (*Place, error),
) (auth.Verdict, error) {
	user, text, err := s.call(ctx, h, attempt, key)
	if err != nil {
		return auth.Verdict{}, err
	}
	to, err := place(user)
	if err != nil {
		return auth.Verdict{}, err
	}
	if err := jwtread.Verify(text, to.Signer); err != nil {
		return auth.Verdict{}, refuse("%s", capitalised(err))
	}
	return s.admit(user, to, attempt, h.Now())
}

// userKey returns the public key that the issued user must have: the Ed25519 key of the live connection's user, or else
// a new one whose private key is discarded.
func userKey(before *auth.Identity) (string, error) {
	if before != nil && nkeys.IsValidPublicUserKey(before.Key) && !isPostQuantum(before.Key) {
		return before.Key, nil
	}
	pair, err := nkeys.CreateUser()
	if err != nil {
		return "", err
	}
	return pair.PublicKey()
}

// admit returns the verdict for an issued user whose account is known. The error is a *Refusal.
func (s *Service) admit(user *jwt.UserClaims, to *Place, attempt *auth.Attempt, now time.Time) (auth.Verdict, error) {
	terms, err := grants.Terms(to.Granted)
	switch {
	case errors.Is(err, grants.ErrTypes):
		return auth.Verdict{}, Refuse(auth.ConnectionTypeNotAllowed,
			"Authorized user on account %q using invalid connection type", s.Account)
	case err != nil:
		return auth.Verdict{}, refuse("Error validating user JWT: %v", err)
	}
	terms.Account = to.Account
	id := identity(user, attempt)
	id.Proof = to.Proof
	// A service that leaves a limit out has sent a 0. To an identity that means none, as -1 does to claims.
	id.Limits = auth.Limits{MaxPayload: max(to.Granted.Payload, 0), MaxSubscriptions: max(to.Granted.Subs, 0)}
	verdict := terms.Admit(attempt, now, id)
	switch {
	case verdict.Identity != nil:
		verdict.Identity.Expires = grants.Earlier(verdict.Identity.Expires, grants.Unix(user.Expires))
		return verdict, nil
	case verdict.Reason == auth.ProxyRequired:
		return auth.Verdict{}, Refuse(auth.ProxyRequired, ProxyRequired)
	case verdict.Reason == auth.SourceNotAllowed:
		return auth.Verdict{}, Refuse(auth.SourceNotAllowed,
			"Authorized user on account %q not allowed from its source address", s.Account)
	case verdict.Reason == auth.OutsideHours:
		return auth.Verdict{}, Refuse(auth.OutsideHours, "Authorized user on account %q outside of valid connect times",
			s.Account)
	}
	return auth.Verdict{}, Refuse(verdict.Reason, "Authorized user on account %q not allowed to use connection type",
		s.Account)
}

// ProxyRequired is the refusal text for a connection that must use a trusted proxy and does not.
const ProxyRequired = "Proxy connection required"

// identity returns the connection's identity: the name that the service assigned, or else the one that the client sent.
func identity(user *jwt.UserClaims, attempt *auth.Attempt) auth.Identity {
	id := auth.Identity{
		User: user.Name, Renamed: user.Name != "", Key: user.Subject, Issuer: user.Issuer, Delegated: true,
		Name: user.Name, Tags: user.Tags,
	}
	if id.User == "" {
		id.User = cmp.Or(attempt.NKey, attempt.User)
	}
	if id.User == "" && attempt.Token != "" {
		id.User = option.Redacted
	}
	id.User = cmp.Or(id.User, user.Subject)
	return id
}
