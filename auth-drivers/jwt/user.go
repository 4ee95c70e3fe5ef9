package jwt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// Authenticate decides attempts that have a user JWT (accounts, user JWT authentication).
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	user, text := a.presentedClaims(attempt)
	if user == nil {
		if attempt.JWT != "" {
			_, err := jwtread.User(attempt.JWT, nil)
			return reject(auth.BadCredentials, "cannot decode the user JWT: %.200q", fmt.Sprint(err)), nil
		}
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	if err := a.trust.algorithms.Check(text); err != nil {
		return reject(auth.BadCredentials, "user %.120q: %v", user.Subject, err), nil
	}
	now := a.host.Now()
	if issued, ok := issuanceOf(attempt.Before); ok {
		return a.recheckIssued(ctx, attempt.Before, issued)
	}
	if verdict, ok := checkTimes(user, now); !ok {
		return verdict, nil
	}
	key := user.IssuerAccount
	if key == "" {
		key = user.Issuer
	}
	if !nkeys.IsValidAccountID(key) {
		return reject(auth.BadCredentials, "the user JWT is not valid: %.120q is no account", key), nil
	}
	if len(a.pinned) > 0 && !slices.Contains(a.pinned, key) {
		return reject(auth.UnknownCredentials, "account %s is not a pinned account", key), nil
	}
	in, err := a.forUser(ctx, key, attempt.Before != nil)
	if err != nil {
		return a.unresolved(key, err)
	}
	verdict := in.admit(user, text, attempt, now)
	if id := verdict.Identity; id != nil && !id.Bearer {
		if err := a.trust.algorithms.CheckKey(user.Subject); err != nil {
			return reject(auth.BadCredentials, "user %s: %v", user.Subject, err), nil
		}
	}
	if verdict.Outcome == auth.Accept && in.delegation.appliesTo(user.Subject) && !isConnectedAs(attempt.Before, user) {
		asked := *attempt
		asked.JWT = text
		return a.delegate(ctx, in, &asked, verdict.Identity)
	}
	return verdict, nil
}

// presentedClaims returns the first user JWT among the password of an MQTT client, the attempt's JWT and the default
// sentinel. It returns nil if there is none. A post-quantum JWT is unverified until its account admits it.
func (a *authenticator) presentedClaims(attempt *auth.Attempt) (user *jwt.UserClaims, text string) {
	candidates := []string{attempt.JWT, a.sentinel}
	if attempt.Type == auth.MQTT || attempt.Type == auth.MQTTWS || attempt.Type == auth.Module {
		candidates = slices.Insert(candidates, 0, attempt.Password)
	}
	for _, text := range candidates {
		if !strings.HasPrefix(text, jwtPrefix) {
			continue
		}
		if user, err := jwtread.User(text, nil); err == nil {
			return user, text
		}
	}
	return nil, ""
}

// checkTimes refuses a user JWT that has expired, or is not valid yet.
func checkTimes(user *jwt.UserClaims, now time.Time) (auth.Verdict, bool) {
	switch {
	case user.Expires != 0 && user.Expires <= now.Unix():
		return reject(auth.Expired, "the user JWT of %s expired at %v", user.Subject, grants.Unix(user.Expires)), false
	case user.NotBefore > now.Unix():
		return reject(auth.BadCredentials, "the user JWT of %s is not valid before %v",
			user.Subject, grants.Unix(user.NotBefore)), false
	}
	return auth.Verdict{}, true
}

// unresolved returns the verdict for a user whose account JWT is unavailable.
func (a *authenticator) unresolved(key string, err error) (auth.Verdict, error) {
	var document *auth.DocumentError
	switch {
	case errors.Is(err, auth.ErrAccountExpired):
		return reject(auth.AccountExpired, "account %s: %v", key, err), nil
	case errors.Is(err, auth.ErrUnknownAccount):
		verdict := reject(auth.UnknownCredentials, "account %s: %v", key, err)
		if a.store.shared() {
			verdict.Missing = key
		}
		return verdict, nil
	case errors.As(err, &document):
		return reject(auth.BadCredentials, "account %s: %v", key, err), nil
	}
	return auth.Verdict{}, fmt.Errorf("account %s: %w", key, err)
}

// admit returns the verdict for a user of the account.
func (r *record) admit(user *jwt.UserClaims, text string, attempt *auth.Attempt, now time.Time) auth.Verdict {
	signer, known := r.signers.find(user.Issuer)
	scope := signer.scope
	before, live := attempt.Before, isConnectedAs(attempt.Before, user)
	switch {
	case !known && live:
		return reject(auth.TermsChanged, "account %s no longer has the signing key %s", r.account.Name, user.Issuer)
	case !known:
		return reject(auth.UnknownCredentials, "account %s does not have the signing key %s",
			r.account.Name, user.Issuer)
	case live && before.Proof != scope.name():
		return reject(auth.TermsChanged, "the scope of the signing key %s has changed", user.Issuer)
	}
	if err := jwtread.Verify(text, signer.public); err != nil {
		return reject(auth.BadCredentials, "user %s: %v", user.Subject, err)
	}
	// This follows the signature, since the errors in a stranger's claims can take many times their size.
	issues := jwt.CreateValidationResults()
	user.Validate(issues)
	if issues.IsBlocking(false) {
		return reject(auth.BadCredentials, "the user JWT is not valid: %v", issues.Errors())
	}
	granted := user.UserPermissionLimits
	if scope != nil {
		var err error
		granted, err = scope.apply(user, r.account)
		if err != nil {
			return reject(auth.BadCredentials, "user %s of the scoped signing key %s: %v",
				user.Subject, user.Issuer, err)
		}
		if user.Issuer == r.account.Name {
			granted.NatsLimits = user.NatsLimits // nats-server takes limits only from the scopes of other keys
		}
	}
	terms, err := grants.Terms(&granted)
	switch {
	case err != nil:
		return reject(auth.BadCredentials, "user %s: %v", user.Subject, err)
	case granted.Payload < jwt.NoLimit:
		return reject(auth.BadCredentials, "user %s: invalid payload limit %d", user.Subject, granted.Payload)
	case granted.BearerToken && r.disallowBearer:
		return reject(auth.BadCredentials, "account %s does not allow bearer tokens", r.account.Name)
	case !granted.BearerToken && !signed(cmp.Or(user.PublicKey, user.Subject), attempt):
		return reject(auth.BadCredentials, "user %s: missing or wrong signature", user.Subject)
	case r.revoked.IsRevoked(user.Subject, grants.Unix(user.IssuedAt)):
		return reject(auth.Revoked, "user %s: the JWT issued at %v is revoked",
			user.Subject, grants.Unix(user.IssuedAt))
	}
	terms.Account = r.account.Name
	verdict := terms.Admit(attempt, now, auth.Identity{
		User:   user.Subject,
		Name:   user.Name,
		Key:    user.Subject,
		Issuer: user.Issuer,
		Bearer: granted.BearerToken,
		Tags:   user.Tags,
		Proof:  scope.name(),
		Limits: limits(granted.NatsLimits),
	})
	if id := verdict.Identity; id != nil {
		id.Expires = grants.Earlier(id.Expires, grants.Unix(user.Expires))
	}
	return verdict
}

// isConnectedAs reports whether before, the identity of a live connection, is that user.
func isConnectedAs(before *auth.Identity, user *jwt.UserClaims) bool {
	return before != nil && before.Key == user.Subject && before.Issuer == user.Issuer
}

// name returns the digest of a scope, or "" for an unscoped key.
func (s *scope) name() string {
	if s == nil {
		return ""
	}
	return s.sum
}

// signed reports whether the attempt carries a key's signature of its nonce.
func signed(public string, attempt *auth.Attempt) bool {
	key, err := nkeys.FromPublicKey(public)
	return err == nil && grants.SignedNonce(key, attempt)
}

// limits converts the limits of claims, in which -1 is unlimited and 0 allows nothing. The decoder has already put -1
// for a limit that a scope leaves out.
func limits(granted jwt.NatsLimits) auth.Limits {
	convert := func(n int64) int64 {
		switch {
		case n == jwt.NoLimit:
			return 0
		case n <= 0:
			return -1
		}
		return n
	}
	return auth.Limits{MaxPayload: convert(granted.Payload), MaxSubscriptions: convert(granted.Subs)}
}

func reject(reason auth.Reason, detail string, args ...any) auth.Verdict {
	return auth.Verdict{Outcome: auth.Reject, Reason: reason, Detail: fmt.Sprintf(detail, args...)}
}

// Errors of CheckSentinel.
var (
	errSentinelUnreadable = errors.New("default sentinel JWT not valid")
	errSentinelNotBearer  = errors.New("default sentinel must be a bearer token")
)

// CheckSentinel returns an error unless a JWT can serve clients that send none: it must be a bearer token, or take its
// permissions from a scoped signing key.
func CheckSentinel(text string) error {
	claims, err := jwtread.User(text, nil)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errSentinelUnreadable, err)
	case claims.BearerToken, claims.IssuerAccount != "" && claims.HasEmptyPermissions():
		return nil
	}
	return errSentinelNotBearer
}
