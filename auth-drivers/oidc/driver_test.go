package oidc

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// settingsFor returns settings that accept every token of the issuer. more starts with a comma.
func settingsFor(i *sso.Issuer, more string) string {
	return fmt.Sprintf(`{"issuer": %q, "ca_file": %q, "audience": "trellis", "rules": [{}] %s}`, i.URL, i.CAFile, more)
}

func rsaKey(t *testing.T, id string, bits int) jose.JSONWebKey {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	return jose.JSONWebKey{Key: key, KeyID: id, Algorithm: "RS256"}
}

func withAlgorithm(key jose.JSONWebKey, algorithm string) jose.JSONWebKey {
	key.Algorithm = algorithm
	return key
}

// TestConformance is not parallel, because the suite counts goroutines.
func TestConformance(t *testing.T) {
	i := sso.StartIssuer(t)
	strong, weak, encryption := rsaKey(t, "rsa", 2048), rsaKey(t, "weak", 1024), sso.NewKey(t, "enc")
	encryption.Use = "enc"
	edwards := jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(make([]byte, 32)), KeyID: "ed", Algorithm: "EdDSA"}
	symmetric := jose.JSONWebKey{Key: []byte(strings.Repeat("k", 32)), KeyID: "oct", Algorithm: "HS256"}
	i.Publish(i.Key.Public(), strong.Public(), weak.Public(), encryption.Public(), edwards.Public(), symmetric)
	publicAsSecret := jose.JSONWebKey{
		Key: x509.MarshalPKCS1PublicKey(strong.Public().Key.(*rsa.PublicKey)), KeyID: "rsa", Algorithm: "HS256",
	}
	withoutID := i.Key
	withoutID.KeyID = ""

	expires := time.Now().Add(time.Hour).Truncate(time.Second)
	ops := sso.Claims{"groups": []string{"x", "ops"}, "exp": expires.Unix()}
	opsWith := func(name string, value any) string { return i.Token(sso.Claims{"groups": "ops", name: value}) }
	parts := strings.Split(i.Token(ops), ".")
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + parts[1] + "."
	tampered := parts[0] + "." + strings.Split(opsWith("sub", "root"), ".")[1] + "." + parts[2]

	cases := []authtest.Case{
		{
			Name: "token", Attempt: auth.Attempt{Token: i.Token(ops)}, Outcome: auth.Accept,
			Identity: &auth.Identity{User: "alice", Key: "alice", Renamed: true, Account: "OPS", Expires: expires},
		},
		{
			Name: "nested claim and scope with wildcards in values", Outcome: auth.Accept,
			Attempt: auth.Attempt{Token: i.Token(sso.Claims{
				"sub": "*", "realm": sso.Claims{"roles": []string{"dev"}}, "scope": "a nats", "exp": expires.Unix(),
				"https://x.example/tenant": []any{"a.> b", int64(9007199254740993)},
			})},
			Identity: &auth.Identity{
				User: "*", Key: "*", Renamed: true, Account: "APP", Expires: expires,
				Permissions: &auth.Permissions{Publish: auth.Subjects{
					Allow: []string{"t.a%2E%3E%20b.%2A", "t.9007199254740993.%2A"},
				}},
			},
		},
		{Name: "token as password", Attempt: auth.Attempt{User: "x", Password: i.Token(ops)}, Outcome: auth.Accept},
		{
			Name: "expired", Attempt: auth.Attempt{Token: opsWith("exp", time.Now().Unix()-1)},
			Outcome: auth.Reject, Reason: auth.Expired,
		},
	}
	for outcome, tokens := range map[auth.Outcome]map[string]string{
		auth.Accept: {
			"RSA": i.TokenBy(strong, ops), "EdDSA": i.TokenBy(edwards, ops), "no key id": i.TokenBy(withoutID, ops),
			"second audience": opsWith("aud", []string{"other", "legacy"}),
		},
		auth.NotMine: {
			"nothing": "", "opaque token": "an-opaque-token", "other issuer": opsWith("iss", i.URL+"/"),
			"oversized": opsWith("padding", strings.Repeat("x", maxToken)),
		},
		auth.Reject: {
			"alg none": unsigned, "changed payload": tampered, "no signature": parts[0] + "." + parts[1] + ".",
			"public key as HMAC secret":      i.TokenBy(publicAsSecret, ops),
			"published symmetric key":        i.TokenBy(symmetric, ops),
			"other algorithm than the key's": i.TokenBy(withAlgorithm(strong, "PS256"), ops),
			"short RSA key":                  i.TokenBy(weak, ops),
			"encryption key":                 i.TokenBy(encryption, ops),
			"foreign key with a known id":    i.TokenBy(sso.NewKey(t, "first"), ops),
			"unknown key id":                 i.TokenBy(sso.NewKey(t, "new"), ops),
			"other audience":                 opsWith("aud", "other"),
			"no audience":                    opsWith("aud", nil),
			"no expiry":                      opsWith("exp", nil),
			"not yet valid":                  opsWith("nbf", expires.Unix()),
			"exp is not a number":            opsWith("exp", "Inf"),
			"logout event":                   opsWith("events", sso.Claims{}),
			"refresh token":                  opsWith("typ", "Refresh"),
			"bound to a key":                 opsWith("cnf", sso.Claims{"jkt": "x"}),
			"no user":                        opsWith("sub", nil),
			"no matching rule":               opsWith("groups", "ops dev"),
			"one of two conditions":          i.Token(sso.Claims{"scope": "nats", "https://x.example/tenant": "a"}),
		},
	} {
		for name, token := range tokens {
			cases = append(cases, authtest.Case{Name: name, Attempt: auth.Attempt{Token: token}, Outcome: outcome})
		}
	}
	suite := authtest.Suite{
		Driver: Driver{},
		Settings: fmt.Sprintf(`{"issuer": %q, "ca_file": %q, "audience": ["trellis", "legacy"], "rules": [
			{"claims": {"groups": "ops"}, "account": "OPS"},
			{"claims": {"realm.roles": ["dev", "qa"], "scope": "nats"}, "account": "APP",
			 "permissions": {"publish": "t.{{claim(https://x.example/tenant)}}.{{user()}}"}}]}`, i.URL, i.CAFile),
		Invalid: map[string]string{
			"nothing":         `{}`,
			"missing CA file": `{"issuer": "https://127.0.0.1", "audience": "a", "rules": [{}], "ca_file": "missing"}`,
			"not a CA file":   `{"issuer": "https://127.0.0.1", "audience": "a", "rules": [{}], "ca_file": "doc.go"}`,
		},
		Cases: cases,
	}
	authtest.Run(t, suite)
	t.Run("as a process", func(t *testing.T) {
		testsize.FullOnly(t)
		suite.Driver = runtimes.Process(t).Auth
		authtest.Run(t, suite)
	})
}

func TestSettingsAreCheckedWithoutOpening(t *testing.T) {
	t.Parallel()
	const rest = `"audience": "a", "rules": [{}], `
	const issuer = `"issuer": "https://idp.invalid", `
	for settings, want := range map[string]string{
		rest + `"issuer": "http://idp.invalid"`:                          "allow_plaintext",
		rest + `"issuer": "http://localhost.invalid"`:                    "allow_plaintext",
		rest + issuer + `"jwks_url": "http://idp.invalid/keys"`:          "allow_plaintext",
		rest + `"issuer": "http://idp.invalid", "allow_plaintext": true`: "",
		rest + `"issuer": "http://[::1]:8080"`:                           "",
		rest + `"issuer": "joe", "jwks_url": "https://idp.invalid/keys"`: "",
		rest + `"issuer": "", "jwks_url": "https://idp.invalid/keys"`:    "must not be empty",
		rest + `"issuer": "idp.invalid"`:                                 "starts with https://",
		rest + `"issuer": "https://u:p@idp.invalid"`:                     "must not contain credentials",
		rest + issuer + `"algorithms": "none"`:                           "not supported",
		rest + issuer + `"algorithms": ["RS256", "HS256"]`:               "not supported",
		rest + issuer + `"key_cooldown": "0s"`:                           "0 < key_cooldown",
		issuer + `"audience": "", "rules": [{}]`:                         "must not be empty",
		issuer + `"audience": "a", "rules": [{"claims": {}}]`:            "at least one claim",
		issuer + `"audience": "a", "rules": [{"claims": {"a": []}}]`:     "has no value",
		issuer + `"audience": "a", "rules": [{"claims": {"a": {}}}]`:     "nested claim",
	} {
		_, err := conformance.Settings(t, table, "{"+settings+"}")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

// signed returns a token with the header typ and the given members, in that order, after iss and sub.
func signed(t *testing.T, i *sso.Issuer, typ, members string) string {
	t.Helper()
	key := jose.SigningKey{Algorithm: jose.SignatureAlgorithm(i.Key.Algorithm), Key: i.Key}
	signer, err := jose.NewSigner(key, new(jose.SignerOptions).WithType(jose.ContentType(typ)))
	if err != nil {
		t.Fatal(err)
	}
	signature, err := signer.Sign(fmt.Appendf(nil, `{"iss":%q,"sub":"alice",%s}`, i.URL, members))
	if err != nil {
		t.Fatal(err)
	}
	token, err := signature.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

const validClaims = `"aud":"trellis","exp":99999999999`

func TestClaimNamesAreCaseSensitive(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
	for members, want := range map[string]auth.Outcome{
		`"aud":"other","exp":99999999999,"AUD":"trellis"`: auth.Reject,
		`"aud":"trellis","exp":1,"EXP":99999999999`:       auth.Reject,
		`"Aud":"trellis","Exp":99999999999`:               auth.Reject,
		validClaims + `,"nbf":99999999990,"NBF":1`:        auth.Reject,
		validClaims + `,"AUD":"other","EXP":1,"ISS":"x"`:  auth.Accept,
	} {
		t.Run(members, func(t *testing.T) { expect(t, a, signed(t, i, "JWT", members), want) })
	}
}

func TestOnlyTokensForLoggingInAreAccepted(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
	for typ, want := range map[string]auth.Outcome{
		"JWT": auth.Accept, "at+jwt": auth.Accept, "application/at+JWT": auth.Accept,
		"logout+jwt": auth.Reject, "secevent+jwt": auth.Reject, "dpop+jwt": auth.Reject,
	} {
		t.Run(typ, func(t *testing.T) { expect(t, a, signed(t, i, typ, validClaims), want) })
	}
}

func TestUnverifiedEmailIsNoUserName(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, `, "user_claim": "email"`))
	for verified, want := range map[any]auth.Outcome{
		true: auth.Accept, "true": auth.Accept, nil: auth.Accept, false: auth.Reject, "false": auth.Reject,
	} {
		expect(t, a, i.Token(sso.Claims{"email": "a@example.com", "email_verified": verified}), want)
	}
}

func TestUnverifiedEmailGrantsNothing(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	const ann = `"claims": {"email": "ann@example.com"}`
	for rules, unverified := range map[string]auth.Outcome{
		`{` + ann + `}`:     auth.Reject,
		`{` + ann + `}, {}`: auth.Reject,
		`{}, {` + ann + `}`: auth.Accept,
		`{"permissions": {"subscribe": "mail.{{claim(email)}}"}}`:                   auth.Reject,
		`{"account": "c-{{claim(email)}}"}`:                                         auth.Reject,
		`{"claims": {"email": "bob@example.com"}}, {}`:                              auth.Accept,
		`{"claims": {"email": "ann@example.com", "email_verified": [true, false]}}`: auth.Accept,
	} {
		a, _ := authtest.Open(t, Driver{}, strings.Replace(settingsFor(i, ""), "{}", rules, 1))
		for verified, want := range map[any]auth.Outcome{true: auth.Accept, false: unverified} {
			expect(t, a, i.Token(sso.Claims{"email": "ann@example.com", "email_verified": verified}), want)
		}
	}
}

func TestOnlyConfiguredAlgorithmsAreAccepted(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, `, "algorithms": "RS256"`))
	expect(t, a, i.Token(nil), auth.Reject)
}

func expect(t *testing.T, a auth.Authenticator, token string, want auth.Outcome) {
	t.Helper()
	if v, err := a.Authenticate(t.Context(), &auth.Attempt{Token: token}); err != nil || v.Outcome != want {
		t.Errorf("got %v (%s), error %v; want %v", v.Outcome, v.Detail, err, want)
	}
}

func TestNestedClaimsAreFoundByTheirPath(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		path := rapid.SliceOfN(rapid.StringMatching(`[ab/:][ab./:]{0,4}`), 1, 4).Draw(t, "path")
		want := rapid.SliceOf(rapid.String()).Draw(t, "values")
		var claim any = want
		for _, key := range slices.Backward(path) {
			claim = map[string]any{key: claim}
		}
		payload, _ := json.Marshal(claim)
		got := parseClaims("h." + base64.RawURLEncoding.EncodeToString(payload) + ".s").values(strings.Join(path, "."))
		if !slices.Equal(got, want) {
			t.Fatalf("%s gives %q", payload, got)
		}
	})
}

func FuzzClaims(f *testing.F) {
	f.Add([]byte(`{"a": {"b.c": [1, true, "x", {}]}, "scope": "a b"}`), "a.b.c")
	f.Fuzz(func(t *testing.T, payload []byte, name string) {
		c := parseClaims("h." + base64.RawURLEncoding.EncodeToString(payload) + ".s")
		values := c.values(name)
		if c.meets(conditions{name: values}) != (len(values) > 0) {
			t.Fatalf("claim %q of %s does not match its own values %q", name, payload, values)
		}
		if keys := signingKeys([]json.RawMessage{payload}); len(keys) > 0 && !keys[0].IsPublic() {
			t.Fatalf("%s is taken as a signing key", payload)
		}
	})
}
