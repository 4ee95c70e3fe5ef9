package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/trellismq/trellis/auth-drivers/internal/rules"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// maxToken is the length of the longest token in bytes.
const maxToken = 64 << 10

// Driver makes authenticators for the tokens of an OpenID Connect provider.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "oidc",
		Summary:      "bearer tokens of an OpenID Connect provider",
		Reads:        []auth.AttemptField{auth.ReadsToken, auth.ReadsPassword, auth.ReadsRemote},
		Tick:         time.Second,
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads,
	}
}

// Open reads the CA file and starts fetching the provider's keys. It does not wait for them.
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	p, err := newProvider(settings)
	if err != nil {
		return nil, err
	}
	a := &authenticator{
		host:      h,
		issuer:    p.issuer,
		audiences: audienceOption.Get(settings),
		userClaim: userClaimOption.Get(settings),
		rules:     rulesOption.Get(settings),
		keys:      newKeyCache(p, settings, h, auth.Notes(ctx)),
	}
	for _, name := range algorithmsOption.Get(settings) {
		a.algorithms = append(a.algorithms, jose.SignatureAlgorithm(name))
	}
	a.keys.startFetch()
	return a, nil
}

// authenticator is immutable once opened, except for its key cache.
type authenticator struct {
	auth.NoAccounts
	host       host.Host
	issuer     string
	audiences  []string
	userClaim  string
	algorithms []jose.SignatureAlgorithm
	rules      rules.List[conditions]
	keys       *keyCache
}

// Authenticate checks a token, or else a password, that is a JWT and names the issuer. Anything else is left to the
// rest of the chain, which may have other issuers.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	token := cmp.Or(attempt.Token, attempt.Password)
	if len(token) > maxToken {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	if issuer, isJWT := parseClaims(token)["iss"].(string); issuer != a.issuer {
		if isJWT {
			a.host.Log().Debug("The token is from another issuer", "issuer", shortLine(issuer))
		}
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	signed, err := jose.ParseSignedCompact(token, a.algorithms)
	if err != nil {
		return reject(auth.BadCredentials, "the token is malformed, or its signature algorithm is not allowed"), nil
	}
	payload, err := a.keys.verify(ctx, signed)
	if errors.Is(err, errSignature) {
		return reject(auth.BadCredentials, "%v", err), nil
	}
	if err != nil {
		return auth.Verdict{}, err
	}
	return a.verify(attempt, signed.Signatures[0].Protected, decodeClaims(payload)), nil
}

// verify checks the claims of a token whose issuer and signature are correct, and applies the rules. The claims are not
// decoded into a struct, because encoding/json would let "AUD" override "aud".
func (a *authenticator) verify(attempt *auth.Attempt, header jose.Header, c claims) auth.Verdict {
	expiry, expiryErr := c.time("exp")
	notBefore, notBeforeErr := c.time("nbf")
	now, audiences := a.host.Now(), c.values("aud")
	switch err := cmp.Or(checkPurpose(header, c), expiryErr, notBeforeErr); {
	case err != nil:
		return reject(auth.BadCredentials, "%v", err)
	case expiry.IsZero():
		return reject(auth.BadCredentials, "the token has no exp claim")
	case expiry.Before(now):
		return reject(auth.Expired, "the token expired at %s", expiry.UTC().Format(time.RFC3339))
	case now.Add(notBeforeTolerance).Before(notBefore):
		return reject(auth.BadCredentials, "the token is not valid before %s", notBefore.UTC().Format(time.RFC3339))
	case !intersects(audiences, a.audiences):
		return reject(auth.BadCredentials, "the token is for %.100q, not for %q", audiences, a.audiences)
	}
	subject, _ := c["sub"].(string)
	user, _ := c.lookup(a.userClaim).(string)
	if user == "" {
		return reject(auth.BadCredentials, "the token's claim %q is missing or is not a string", a.userClaim)
	}
	if c.hasUnverifiedEmail() && a.reliesOnEmail(c) {
		address, _ := c["email"].(string)
		return reject(auth.BadCredentials, "the email address %q is not verified", address)
	}
	if name := c.decidingOmission(a.rules.Conditions()); name != "" {
		return reject(auth.BadCredentials, "the rules need the claim %q, which the token only refers to", name)
	}
	return a.rules.Admit(attempt, now, rules.User[conditions]{
		Identity: auth.Identity{
			User: user, Renamed: true, Key: cmp.Or(subject, user), Expires: expiry,
		},
		Meets:  c.meets,
		Values: c.values,
	})
}

// reliesOnEmail reports whether a token's address gives the user's name, or is used by the matching rule. A rule that
// names email_verified has decided by itself which addresses count.
func (a *authenticator) reliesOnEmail(c claims) bool {
	if a.userClaim == "email" {
		return true
	}
	all := a.rules.Conditions()
	at := slices.IndexFunc(all, c.meets)
	if at < 0 || all[at]["email_verified"] != nil {
		return false
	}
	return all[at]["email"] != nil || slices.Contains(a.rules[at:at+1].Names(), "email")
}

func reject(reason auth.Reason, format string, args ...any) auth.Verdict {
	return auth.Verdict{Outcome: auth.Reject, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// Tick refreshes the keys in the background when they are due.
func (a *authenticator) Tick(context.Context) error {
	a.keys.refreshIfDue()
	return nil
}

// Close cancels a running fetch.
func (a *authenticator) Close(context.Context) error {
	a.keys.close()
	return nil
}
