package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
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
		config: oidc.Config{
			SupportedSigningAlgs: algorithmsOption.Get(settings),
			SkipClientIDCheck:    true, // the library takes one audience, so verify checks them
			Now:                  h.Now,
		},
	}
	for _, name := range a.config.SupportedSigningAlgs {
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
	config     oidc.Config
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
			a.host.Log().Debug("The token is from another issuer", "issuer", printable(issuer))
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
	return a.verify(ctx, attempt, token, payload), nil
}

// verify checks the claims of a token whose signature is correct, and applies the rules.
func (a *authenticator) verify(ctx context.Context, attempt *auth.Attempt, token string, payload []byte) auth.Verdict {
	verified, err := oidc.NewVerifier(a.issuer, verifiedPayload(payload), &a.config).Verify(ctx, token)
	if expired, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
		if expired.Expiry.IsZero() {
			return reject(auth.BadCredentials, "the token has no exp claim")
		}
		return reject(auth.Expired, "the token expired at %s", expired.Expiry.UTC().Format(time.RFC3339))
	}
	if err != nil {
		return reject(auth.BadCredentials, "%s", printable(err.Error()))
	}
	if !intersects(verified.Audience, a.audiences) {
		return reject(auth.BadCredentials, "the token is for %.100q, not for %q", verified.Audience, a.audiences)
	}
	c := decodeClaims(payload)
	user, _ := c.lookup(a.userClaim).(string)
	if user == "" {
		return reject(auth.BadCredentials, "the token's claim %q is missing or is not a string", a.userClaim)
	}
	// Many providers let users enter any address.
	if _, stated := c["email_verified"]; stated && a.userClaim == "email" &&
		!slices.Equal(c.values("email_verified"), []string{"true"}) {
		return reject(auth.BadCredentials, "the email address %q is not verified", user)
	}
	return a.rules.Admit(attempt, a.host.Now(), rules.User[conditions]{
		Identity: auth.Identity{
			User: user, Renamed: true, Key: cmp.Or(verified.Subject, user), Expires: verified.Expiry,
		},
		Meets:  c.meets,
		Values: c.values,
	})
}

// verifiedPayload is the oidc.KeySet for one token whose signature the key cache has checked. The verifier would
// flatten the cache's errors, which distinguish a forged token from an unreachable provider.
type verifiedPayload []byte

func (p verifiedPayload) VerifySignature(context.Context, string) ([]byte, error) { return p, nil }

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
