package jwt

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// key is a key pair with its public half.
type key struct {
	nkeys.KeyPair
	public string
}

func newKey(t testing.TB, create func() (nkeys.KeyPair, error)) key {
	t.Helper()
	pair, err := create()
	if err != nil {
		t.Fatal(err)
	}
	public, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return key{pair, public}
}

func encoded(t testing.TB, claims jwt.Claims, by key) string {
	t.Helper()
	text, err := claims.Encode(by)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// realm is an operator with one account.
type realm struct {
	t                             testing.TB
	operator, account, plain, job key
	user                          key
	claims                        *jwt.AccountClaims
	nonce                         []byte
}

func newRealm(t testing.TB) *realm {
	r := &realm{
		t: t, operator: newKey(t, nkeys.CreateOperator), account: newKey(t, nkeys.CreateAccount),
		plain: newKey(t, nkeys.CreateAccount), job: newKey(t, nkeys.CreateAccount), user: newKey(t, nkeys.CreateUser),
		nonce: []byte("hS3vJ9kq0aE1234"),
	}
	r.claims = jwt.NewAccountClaims(r.account.public)
	r.claims.Name = "shop"
	r.claims.Tags.Add("region:eu")
	r.claims.SigningKeys.Add(r.plain.public)
	scope := jwt.NewUserScope()
	scope.Key = r.job.public
	scope.Template.Pub.Allow.Add("job.{{name()}}.{{tag(team)}}", "{{account-tag(region)}}.>")
	scope.Template.Sub.Deny.Add("private.{{account-name()}}")
	r.claims.SigningKeys.AddScopedSigner(scope)
	return r
}

func (r *realm) operatorJWT() string {
	return encoded(r.t, jwt.NewOperatorClaims(r.operator.public), r.operator)
}

func (r *realm) settings() string {
	return fmt.Sprintf(`{"operator": [%q], "preload": {%q: %q}}`, r.operatorJWT(), r.account.public, encoded(r.t, r.claims, r.operator))
}

// userJWT is the JWT of the realm's user, signed by a key of the account.
func (r *realm) userJWT(by key, changes ...func(*jwt.UserClaims)) string {
	u := jwt.NewUserClaims(r.user.public)
	if by.public != r.account.public {
		u.IssuerAccount = r.account.public
	}
	for _, change := range changes {
		change(u)
	}
	return encoded(r.t, u, by)
}

// shown is an attempt with a JWT and the right signature.
func (r *realm) shown(token string) auth.Attempt {
	signature, err := r.user.Sign(r.nonce)
	if err != nil {
		r.t.Fatal(err)
	}
	return auth.Attempt{
		Type: auth.Standard, JWT: token, Nonce: r.nonce, Signature: base64.RawURLEncoding.EncodeToString(signature),
		Remote: netip.MustParseAddrPort("10.1.2.3:4000"),
	}
}

func scoped(u *jwt.UserClaims) {
	u.SetScoped(true)
	u.Name = "bob"
	u.Tags.Add("team:a", "team:b")
}

func TestConformance(t *testing.T) {
	r := newRealm(t)
	own := func(change func(*jwt.UserClaims)) auth.Attempt { return r.shown(r.userJWT(r.account, change)) }
	good := r.shown(r.userJWT(r.account))
	unsigned, foreign, replayed := good, good, good
	unsigned.Signature = ""
	other := newKey(t, nkeys.CreateUser)
	raw, err := other.Sign(r.nonce)
	if err != nil {
		t.Fatal(err)
	}
	foreign.Signature = base64.RawURLEncoding.EncodeToString(raw)
	replayed.Nonce = []byte("another nonce.")
	bearer := own(func(u *jwt.UserClaims) { u.BearerToken = true })
	bearer.Signature = ""
	mqtt := auth.Attempt{Type: auth.MQTT, Password: bearer.JWT, Remote: good.Remote}
	truncated, forged := good, good
	truncated.JWT = good.JWT[:len(good.JWT)/2]
	forged.JWT = good.JWT[:len(good.JWT)-8] + "AAAAAAAA"
	stranger := newKey(t, nkeys.CreateAccount)
	yesterday, tomorrow := time.Now().Add(-24*time.Hour).Unix(), time.Now().Add(24*time.Hour).Unix()

	identity := func(issuer key, change func(*auth.Identity)) *auth.Identity {
		id := &auth.Identity{User: r.user.public, Key: r.user.public, Account: r.account.public, Issuer: issuer.public}
		if change != nil {
			change(id)
		}
		return id
	}
	accepted := func(name string, a auth.Attempt, id *auth.Identity) authtest.Case {
		return authtest.Case{Name: name, Attempt: a, Outcome: auth.Accept, Identity: id}
	}
	rejected := func(name string, reason auth.Reason, a auth.Attempt) authtest.Case {
		return authtest.Case{Name: name, Attempt: a, Outcome: auth.Reject, Reason: reason}
	}
	runtimes.Auth(t, authtest.Suite{
		Driver:   Driver{},
		Settings: r.settings(),
		Invalid: map[string]string{
			"nobody to trust":      `{}`,
			"an operator of trash": `{"operator": ["eyJ0cmFzaA"]}`,
			"a file that is not":   `{"operator": ["/nowhere/operator.jwt"]}`,
			"an account's key":     fmt.Sprintf(`{"trusted_keys": [%q]}`, r.account.public),
			"a pin of trash":       fmt.Sprintf(`{"trusted_keys": [%q], "pinned_accounts": ["A"]}`, r.operator.public),
			"resolver of trash":    fmt.Sprintf(`{"trusted_keys": [%q], "resolver": {"type": "ldap"}}`, r.operator.public),
		},
		Cases: []authtest.Case{
			accepted("signed by the account", good, identity(r.account, nil)),
			accepted("signed by a signing key", r.shown(r.userJWT(r.plain)), identity(r.plain, nil)),
			accepted("scoped", r.shown(r.userJWT(r.job, scoped)), identity(r.job, func(id *auth.Identity) {
				id.Name, id.Tags = "bob", []string{"team:a", "team:b"}
				id.Permissions = &auth.Permissions{
					Publish:   auth.Subjects{Allow: []string{"job.bob.a", "job.bob.b", "eu.>"}},
					Subscribe: auth.Subjects{Deny: []string{"private.shop"}},
				}
			})),
			accepted("bearer", bearer, identity(r.account, func(id *auth.Identity) { id.Bearer = true })),
			accepted("in the place of an MQTT password", mqtt, identity(r.account, func(id *auth.Identity) { id.Bearer = true })),
			accepted("own permissions and limits", own(func(u *jwt.UserClaims) {
				u.Pub.Allow.Add("a")
				u.Limits.Subs, u.Limits.Payload, u.Expires = 3, 0, tomorrow
			}), identity(r.account, func(id *auth.Identity) {
				id.Permissions = &auth.Permissions{Publish: auth.Subjects{Allow: []string{"a"}}}
				id.Limits = auth.Limits{MaxSubscriptions: 3, MaxPayload: -1}
				id.Expires = time.Unix(tomorrow, 0)
			})),
			accepted("one known connection type", own(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("TELEX", "STANDARD") }), identity(r.account, nil)),
			accepted("from the right network", own(func(u *jwt.UserClaims) { u.Src.Add("10.0.0.0/8") }), identity(r.account, nil)),
			rejected("no signature", auth.BadCredentials, unsigned),
			rejected("signed by another", auth.BadCredentials, foreign),
			rejected("signed something else", auth.BadCredentials, replayed),
			rejected("truncated", auth.BadCredentials, truncated),
			rejected("forged", auth.BadCredentials, forged),
			rejected("signed by a stranger", auth.UnknownCredentials, r.shown(r.userJWT(stranger))),
			rejected("of an unknown account", auth.UnknownCredentials, r.shown(r.userJWT(stranger, func(u *jwt.UserClaims) { u.IssuerAccount = "" }))),
			rejected("signing key without the account", auth.UnknownCredentials, r.shown(r.userJWT(r.plain, func(u *jwt.UserClaims) { u.IssuerAccount = "" }))),
			rejected("scoped with permissions of its own", auth.BadCredentials, r.shown(r.userJWT(r.job, scoped, func(u *jwt.UserClaims) { u.Pub.Allow.Add(">") }))),
			rejected("expired", auth.Expired, own(func(u *jwt.UserClaims) { u.Expires = yesterday })),
			rejected("not yet valid", auth.BadCredentials, own(func(u *jwt.UserClaims) { u.NotBefore = tomorrow })),
			rejected("unknown connection types only", auth.BadCredentials, own(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("TELEX") })),
			rejected("another connection type", auth.ConnectionTypeNotAllowed, own(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("WEBSOCKET") })),
			rejected("from another network", auth.SourceNotAllowed, own(func(u *jwt.UserClaims) { u.Src.Add("192.168.0.0/16") })),
			rejected("without its proxy", auth.ProxyRequired, own(func(u *jwt.UserClaims) { u.ProxyRequired = true })),
			rejected("an account JWT", auth.BadCredentials, r.shown(encoded(t, r.claims, r.operator))),
			rejected("no JWT at all", auth.BadCredentials, r.shown("hello")),
			{Name: "a user", Attempt: auth.Attempt{User: "u", Password: "pw", Nonce: r.nonce}, Outcome: auth.NotMine},
			{Name: "nothing", Attempt: auth.Attempt{Nonce: r.nonce}, Outcome: auth.NotMine},
		},
	})
}
