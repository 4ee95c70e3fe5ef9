//go:build integration

package token

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// signed is a token with these claims, by a key made of one repeated byte.
func signed(seed byte, header, claims string) string {
	key := ed25519.NewKeyFromSeed([]byte(fmt.Sprintf("%032d", seed)))
	text := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims))
	return text + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key, []byte(text)))
}

const header = `{"alg": "EdDSA", "typ": "JWT"}`

func suite() authtest.Suite {
	public := ed25519.NewKeyFromSeed([]byte(fmt.Sprintf("%032d", 1))).Public().(ed25519.PublicKey)
	now := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	hour := int64(3600)
	accepted := func(name, claims string, id auth.Identity) authtest.Case {
		return authtest.Case{Name: name, Attempt: auth.Attempt{Token: signed(1, header, claims)}, Outcome: auth.Accept, Identity: &id}
	}
	rejected := func(name string, reason auth.Reason, token string) authtest.Case {
		return authtest.Case{Name: name, Attempt: auth.Attempt{Token: token}, Outcome: auth.Reject, Reason: reason}
	}
	good := signed(1, header, `{"sub": "alice", "aud": "trellis"}`)
	return authtest.Suite{
		Driver:   Driver{},
		Now:      now,
		Settings: fmt.Sprintf(`{"key": %q, "audience": "trellis"}`, base64.StdEncoding.EncodeToString(public)),
		Invalid:  map[string]string{"no key": `{}`, "short key": `{"key": "AAAA"}`, "no base64": `{"key": "?"}`},
		Cases: []authtest.Case{
			accepted("plain", `{"sub": "alice", "aud": "trellis"}`, auth.Identity{User: "alice", Key: "alice"}),
			accepted("with rights", fmt.Sprintf(`{"sub": "bob", "aud": "trellis", "account": "B", "exp": %d, "publish": ["b.>"], "subscribe": []}`, now.Unix()+hour),
				auth.Identity{User: "bob", Key: "bob", Account: "B", Expires: now.Add(time.Hour), Permissions: &auth.Permissions{
					Publish: auth.Subjects{Allow: []string{"b.>"}}, Subscribe: auth.Subjects{Allow: []string{}}}}),
			rejected("signed by another", auth.BadCredentials, signed(2, header, `{"sub": "alice", "aud": "trellis"}`)),
			rejected("changed", auth.BadCredentials, good[:len(good)-5]+"AAAAA"),
			rejected("not signed", auth.BadCredentials, signed(1, `{"alg": "none"}`, `{"sub": "alice", "aud": "trellis"}`)),
			rejected("for others", auth.BadCredentials, signed(1, header, `{"sub": "alice", "aud": "else"}`)),
			rejected("of nobody", auth.BadCredentials, signed(1, header, `{"aud": "trellis"}`)),
			rejected("expired", auth.Expired, signed(1, header, fmt.Sprintf(`{"sub": "alice", "aud": "trellis", "exp": %d}`, now.Unix()-hour))),
			rejected("not yet", auth.Expired, signed(1, header, fmt.Sprintf(`{"sub": "alice", "aud": "trellis", "nbf": %d}`, now.Unix()+hour))),
			{Name: "another kind of token", Attempt: auth.Attempt{Token: "s3cret-token"}, Outcome: auth.NotMine},
			{Name: "nothing", Outcome: auth.NotMine},
		},
	}
}

func TestConformance(t *testing.T) { authtest.Run(t, suite()) }

func TestConformanceAsWASM(t *testing.T) {
	testsize.FullOnly(t)
	s := suite()
	s.Driver = runtimes.WASM(t, runtimes.Guest{
		Package: "github.com/trellismq/trellis/examples/guests/token/token", Contract: "Auth", Driver: "driver.Driver{}",
	}).Auth
	authtest.Run(t, s)
}
