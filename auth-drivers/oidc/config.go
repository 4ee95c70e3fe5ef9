package oidc

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/trellismq/trellis/auth-drivers/internal/rules"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

// supportedAlgorithms has neither "none" nor HMAC, with which a public key could be used as the signing secret.
var supportedAlgorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.ES256, oidc.ES384, oidc.ES512,
	oidc.EdDSA,
}

var (
	issuerOption = option.Text("issuer").Required().
			Doc("URL of the provider, exactly as in the iss claim of its tokens.")
	audienceOption = option.TextOrList("audience").Required().
			Doc("Accepted audiences; the aud claim must contain one.").
			Check(func(n *option.Node, audiences []string) {
			if len(audiences) == 0 || slices.Contains(audiences, "") {
				n.Errorf("the audience must not be empty")
			}
		})
	userClaimOption = option.Text("user_claim").Fallback("sub").
			Doc("Claim that holds the user name.")
	algorithmsOption = option.TextOrList("algorithms").Default(supportedAlgorithms).
				Doc("Accepted signature algorithms.").Check(checkAlgorithms)
	jwksOption = option.Text("jwks_url").ShowAs(redact.URL).
			Doc("URL of the provider's keys; default: found by discovery.")
	refreshOption = option.Duration("key_refresh").Default(5 * time.Minute).
			Doc("Interval at which the keys are fetched.")
	cooldownOption = option.Duration("key_cooldown").Default(5 * time.Second).
			Doc("Minimum time between two fetches.")
	maxAgeOption = option.Duration("key_max_age").Default(time.Hour).
			Doc("Time for which fetched keys are trusted while the provider cannot be reached.")
	claimsOption = option.Custom("claims", option.TypeBlock, readConditions).
			Doc("Claims that the token must have, each with a value or a list of alternatives; default: any token.")
	rulesOption = rules.Option(claimsOption, "claim")

	table = option.NewTable(issuerOption, audienceOption, rulesOption, userClaimOption, algorithmsOption, jwksOption,
		refreshOption, cooldownOption, maxAgeOption, tlsoption.CAFile, tlsoption.AllowPlaintext).Check(checkSettings).
		Preflight(preflight)
)

func checkAlgorithms(n *option.Node, algorithms []string) {
	if len(algorithms) == 0 {
		n.Errorf("the list of algorithms must not be empty")
	}
	for _, name := range algorithms {
		if !slices.Contains(supportedAlgorithms, name) {
			n.Errorf("algorithm %q is not supported, use one of %s", name, strings.Join(supportedAlgorithms, ", "))
		}
	}
}

func checkSettings(n *option.Node, s *option.Settings) {
	if issuerOption.Get(s) == "" {
		n.Report().Errorf(s.PosOf("issuer"), "the issuer must not be empty")
	} else if _, err := providerURL(s); err != nil {
		n.Report().Errorf(s.PosOf(urlOption(s)), "%s: %v", urlOption(s), err)
	}
	cooldown := cooldownOption.Get(s)
	refresh := refreshOption.Get(s)
	maxAge := maxAgeOption.Get(s)
	if cooldown <= 0 || refresh < cooldown || maxAge <= refresh {
		n.Errorf("expected 0 < key_cooldown <= key_refresh < key_max_age, got %v, %v and %v", cooldown, refresh, maxAge)
	}
}

// urlOption names the option whose URL a fetch starts with.
func urlOption(s *option.Settings) string {
	if jwksOption.Get(s) != "" {
		return "jwks_url"
	}
	return "issuer"
}

// providerURL returns the URL that a fetch starts with. Its errors do not quote the URL, which may contain a password.
func providerURL(s *option.Settings) (*url.URL, error) {
	u, err := url.Parse(s.String(urlOption(s)))
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return nil, errors.New("expected a URL that starts with https://")
	case u.User != nil:
		return nil, errors.New("the URL must not contain credentials")
	case u.Scheme == "http" && !tlsoption.IsLoopback(u.Hostname()) && !tlsoption.AllowPlaintext.Get(s):
		return nil, fmt.Errorf("keys from %s would not be protected by TLS: use https, or set allow_plaintext", u.Host)
	}
	return u, nil
}

// conditions maps claim names to their accepted values.
type conditions map[string][]string

func readConditions(n *option.Node) conditions {
	if n.Kind() != option.Map || len(n.Fields()) == 0 {
		n.Errorf(`"claims" must be a block of at least one claim; leave it out to match every token`)
		return nil
	}
	c := make(conditions)
	for _, field := range n.Fields() {
		values := []*option.Node{field}
		if field.Kind() == option.List {
			values = field.Items()
		}
		if len(values) == 0 {
			field.Errorf("claim %q has no value", field.Key)
		}
		for _, value := range values {
			switch value.Kind() {
			case option.String:
				c[field.Key] = append(c[field.Key], value.Value.Text)
			case option.Bool:
				c[field.Key] = append(c[field.Key], strconv.FormatBool(value.Value.Bool))
			case option.Int:
				c[field.Key] = append(c[field.Key], strconv.FormatInt(value.Value.Int, 10))
			default:
				value.Errorf("claim %q: expected a string, boolean or integer; name a nested claim as \"a.b\"",
					field.Key)
			}
		}
	}
	return c
}
