//go:build integration

package auth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
)

// delegated is a server of a realm in which the account AUTH asks a service of its own about its
// users, and that service. By default it lets everybody into the account APP, which it may; into
// OTHER it may not.
type delegated struct {
	*callout
	realm            *realm.Realm
	auth, app, other *realm.Account
	service          *realm.User
	// sentinel is a user that everybody may show, and that may do nothing by itself.
	sentinel *realm.User
}

func startDelegated(t *testing.T, prepare ...func(*delegated)) *delegated {
	t.Helper()
	r := realm.New(t)
	d := &delegated{
		callout: &callout{t: t, requests: make(chan asked, 64)},
		realm:   r, auth: r.Account("AUTH"), app: r.Account("APP"), other: r.Account("OTHER"),
	}
	d.service = d.auth.User()
	d.sentinel = d.auth.User(bearer, with(func(u *jwt.UserClaims) {
		u.Name = "sentinel"
		u.Pub.Deny.Add(">")
		u.Sub.Deny.Add(">")
	}))
	d.issuer, d.signer = d.auth.Key, d.app.Key
	d.auth.Claims.Authorization.AuthUsers.Add(d.service.Public)
	d.auth.Claims.Authorization.AllowedAccounts.Add(d.app.Public)
	for _, p := range prepare {
		p(d)
	}
	if d.curve != nil {
		d.auth.Claims.Authorization.XKey = publicKey(t, d.curve)
	}
	d.Server = start(t, d.config())
	d.listen(d.URL(""), d.service.Option())
	return d
}

func (d *delegated) config() string {
	return d.realm.Memory(d.auth, d.app, d.other) + "authorization { timeout: 4 }\n"
}

// shown are the members of CONNECT of somebody who shows the sentinel and a name.
func (d *delegated) shown(name string) []string {
	return []string{fmt.Sprintf(`"jwt":%q`, d.sentinel.JWT), password(name, "s")}
}

// scoped adds a signing key with a template to an account.
func scoped(t *testing.T, a *realm.Account, template func(*jwt.UserPermissionLimits)) realm.Key {
	key := realm.NewKey(t, nkeys.CreateAccount)
	scope := jwt.NewUserScope()
	scope.Key = key.Public
	template(&scope.Template)
	a.Claims.SigningKeys.AddScopedSigner(scope)
	return key
}

func TestDelegatedAccounts(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #145 callout in operator mode", func(t *testing.T) {
			t.Run("allowed accounts", allowedAccounts)
			t.Run("scoped signing keys", scopedIssuers)
		}},
		{"the service's own users", ownUsers},
		{"refusals", delegatedRefusals},
		{"silence", func(t *testing.T) {
			d := startDelegated(t)
			events := natsgo.Subscribe(t, d.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
			d.change(func() { d.silent = true })
			began := time.Now()
			refused(t, d.Server, d.shown("joe")...)
			if took := time.Since(began); took < time.Second {
				t.Errorf("refused after %v", took)
			}
			if in, reason := told(t, events); in != d.auth.Public || reason != "" {
				t.Errorf("told in %s: %q", in, reason)
			}
			unattended := start(t, d.config()) // nobody of the account has been there yet
			began = time.Now()
			refused(t, unattended, d.shown("joe")...)
			if took := time.Since(began); took < time.Second {
				t.Errorf("refused after %v", took)
			}
		}},
		{"seals", func(t *testing.T) {
			for _, sealed := range []bool{true, false} {
				d := startDelegated(t, func(d *delegated) { d.curve, d.seal = created(t, nkeys.CreateCurveKeys), sealed })
				conn := accepted(t, d.Server, d.shown("joe")...)
				if r, want := d.asks(), conn.Info()["xkey"]; r.message.Header.Get("Nats-Server-Xkey") != want || r.Server.XKey != want {
					t.Errorf("the header is %v and the request says %s, the server has %v", r.message.Header, r.Server.XKey, want)
				}
			}
		}},
		{"default sentinel", func(t *testing.T) {
			d := startDelegated(t)
			s := start(t, d.config()+"default_sentinel: "+d.sentinel.JWT+"\n")
			d.listen(s.URL(""), d.service.Option())
			if in, _ := account(t, s, password("joe", "s")); in != d.app.Public {
				t.Errorf("joe is in %s", in)
			}
			if r := d.asks(); r.ConnectOptions.JWT != d.sentinel.JWT || r.ClientInformation.NameTag != "sentinel" || r.ClientInformation.User != "joe" {
				t.Errorf("asked about %+v that shows %+v", r.ClientInformation, r.ConnectOptions)
			}
		}},
		{"live connections", delegatedLive},
		{"who it is", delegatedIdentity},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

func allowedAccounts(t *testing.T) {
	d := startDelegated(t)
	events := natsgo.Subscribe(t, d.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	for _, in := range []*realm.Account{d.app, d.auth} {
		d.change(func() { d.signer = in.Key })
		if got, _ := account(t, d.Server, d.shown("joe")...); got != in.Public {
			t.Errorf("in %s, want %s", got, in.Claims.Name)
		}
	}
	d.change(func() { d.signer = d.other.Key })
	refused(t, d.Server, d.shown("joe")...)
	want := fmt.Sprintf("Account %q not permitted as valid account option for auth callout for account %q", d.other.Public, d.auth.Public)
	if in, reason := told(t, events); in != d.auth.Public || reason != want {
		t.Errorf("told in %s: %q", in, reason)
	}
	anywhere := startDelegated(t, func(d *delegated) {
		d.auth.Claims.Authorization.AllowedAccounts = jwt.StringList{"*"}
		d.signer = d.other.Key
	})
	if got, _ := account(t, anywhere.Server, anywhere.shown("joe")...); got != anywhere.other.Public {
		t.Errorf("in %s, want OTHER", got)
	}
}

func scopedIssuers(t *testing.T) {
	var good, unknown realm.Key
	d := startDelegated(t, func(d *delegated) {
		good = scoped(t, d.app, func(p *jwt.UserPermissionLimits) { p.Pub.Allow.Add("only.{{name()}}") })
		unknown = scoped(t, d.app, func(p *jwt.UserPermissionLimits) { p.Pub.Allow.Add("a.{{color()}}") })
	})
	events := natsgo.Subscribe(t, d.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	by := func(key realm.Key, change func(*jwt.UserClaims)) {
		d.change(func() {
			d.signer = key
			d.user = func(u *jwt.UserClaims) {
				u.Name, u.IssuerAccount = "carol", d.app.Public
				u.SetScoped(true)
				change(u)
			}
		})
	}
	by(good, func(*jwt.UserClaims) {})
	conn := accepted(t, d.Server, d.shown("joe")...)
	allowed(conn, "only.carol")
	denied(conn, "only.joe")
	for _, lie := range []struct {
		key    realm.Key
		change func(*jwt.UserClaims)
		reason string
	}{
		{good, func(u *jwt.UserClaims) { u.Pub.Allow.Add(">") }, "User JWT is not valid: "},
		{good, func(u *jwt.UserClaims) { u.Limits = jwt.Limits{Subs: 1} }, "User JWT is not valid: "},
		{unknown, func(*jwt.UserClaims) {}, "User JWT generated invalid permissions: "},
		{realm.NewKey(t, nkeys.CreateAccount), func(*jwt.UserClaims) {}, "User JWT issuer "},
	} {
		by(lie.key, lie.change)
		refused(t, d.Server, d.shown("joe")...)
		if in, reason := told(t, events); in != d.auth.Public || !strings.HasPrefix(reason, lie.reason) {
			t.Errorf("told in %s: %q, want %q", in, reason, lie.reason)
		}
	}
}

// ownUsers are those that the service is not asked about, and those that are refused without it.
func ownUsers(t *testing.T) {
	d := startDelegated(t)
	conn := enter(t, d.Server, d.service)
	denied(conn, "$SYS.REQ.USER.AUTH")
	shutOut(t, d.Server, d.service.Showing(d.sentinel.JWT[:len(d.sentinel.JWT)-4]+"AAAA"))
	enter(t, d.Server, d.app.User())
	refused(t, d.Server, password("joe", "s"))
	late := d.auth.User(bearer, with(func(u *jwt.UserClaims) { u.Expires = time.Now().Add(-time.Minute).Unix() }))
	refused(t, d.Server, fmt.Sprintf(`"jwt":%q`, late.JWT))
	unsigned := d.auth.User()
	refused(t, d.Server, fmt.Sprintf(`"jwt":%q`, unsigned.JWT))
	d.askedNothing()
	enter(t, d.Server, unsigned)
	if r := d.asks(); r.Subject != d.auth.Public || r.ConnectOptions.JWT != unsigned.JWT || r.ClientInformation.Nonce == "" {
		t.Errorf("asked %s about %+v %+v", r.Subject, r.ConnectOptions, r.ClientInformation)
	}
}

// delegatedRefusals has the service lie in every way, and expects that nobody is let in and that
// its account is told why.
func delegatedRefusals(t *testing.T) {
	nobody := realm.NewKey(t, nkeys.CreateAccount)
	stranger := realm.NewKey(t, nkeys.CreateUser).Public
	d := startDelegated(t)
	events := natsgo.Subscribe(t, d.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	outside := natsgo.Subscribe(t, natsgo.Connect(t, d.URL(""), d.app.User().Option()), "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	for _, lie := range []struct {
		signer   nkeys.KeyPair
		issuer   nkeys.KeyPair
		user     func(*jwt.UserClaims)
		response func(*jwt.AuthorizationResponseClaims)
		body     func([]byte) []byte
		reason   string
	}{
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt, r.Error = "", "no" }, reason: "Auth callout service returned an error: no"},
		{issuer: d.app.Key, reason: "Auth callout signing key is unknown"},
		{issuer: nobody, reason: "Auth callout signing key is unknown"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.IssuerAccount = d.app.Public }, reason: fmt.Sprintf("Auth callout response issuer account %q is not the callout account", d.app.Public)},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Subject = stranger }, reason: "Auth callout violation: auth callout response is not for expected user"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Audience = realm.NewKey(t, nkeys.CreateServer).Public }, reason: "Auth callout violation: auth callout response is not for server"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt = "garbage" }, reason: "Expected 3 chunks"},
		{body: func([]byte) []byte { return []byte("garbage") }, reason: "Expected 3 chunks"},
		{body: func([]byte) []byte { return nil }, reason: `Auth callout violation: "no reason supplied" on account`},
		{body: unsigned, reason: "Expected 3 chunks"},
		{body: tampered, reason: "Claim failed V2 signature verification"},
		{user: func(u *jwt.UserClaims) { u.Subject = stranger }, reason: "Expected authorized user of "},
		{user: func(u *jwt.UserClaims) { u.Expires = 1 }, reason: "Error validating user JWT: claim is expired"},
		{user: func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("WEBSOCKET") }, reason: fmt.Sprintf("Authorized user on account %q not allowed to use connection type", d.auth.Public)},
		{user: func(u *jwt.UserClaims) { u.ProxyRequired = true }, reason: "Proxy connection required"},
		{signer: nobody, reason: fmt.Sprintf("Account %q not permitted", nobody.Public)},
		{signer: nobody, user: func(u *jwt.UserClaims) { u.IssuerAccount = d.app.Public }, reason: fmt.Sprintf("User JWT issuer %q is not known", nobody.Public)},
		{signer: d.auth.Key, user: func(u *jwt.UserClaims) { u.IssuerAccount = d.app.Public }, reason: fmt.Sprintf("User JWT issuer %q is not known", d.auth.Public)},
	} {
		d.change(func() {
			d.issuer, d.signer = d.auth.Key, d.app.Key
			if lie.issuer != nil {
				d.issuer = lie.issuer
			}
			if lie.signer != nil {
				d.signer = lie.signer
			}
			d.user, d.response, d.body = lie.user, lie.response, lie.body
		})
		refused(t, d.Server, d.shown("joe")...)
		d.asks()
		if in, reason := told(t, events); in != d.auth.Public || !strings.HasPrefix(reason, lie.reason) {
			t.Errorf("told in %s: %q, want %q", in, reason, lie.reason)
		}
		d.WaitForAt("WRN", lie.reason)
	}
	if n, _, err := outside.Pending(); n > 0 || err != nil {
		t.Errorf("another account was told %d times, %v", n, err)
	}
}

// unsigned is a JWT without the signature.
func unsigned(text []byte) []byte { return text[:strings.LastIndexByte(string(text), '.')] }

// tampered is a JWT whose claims are not those that were signed.
func tampered(text []byte) []byte {
	chunks := strings.Split(string(text), ".")
	claims, err := base64.RawURLEncoding.DecodeString(chunks[1])
	if err != nil {
		return nil
	}
	chunks[1] = base64.RawURLEncoding.EncodeToString(append(claims, ' '))
	return []byte(strings.Join(chunks, "."))
}

// delegatedLive changes claims while users of the service are connected. The service is not asked
// about them again.
func delegatedLive(t *testing.T) {
	var signing realm.Key
	d := startDelegated(t, func(d *delegated) { signing = d.app.SigningKey() })
	stays := accepted(t, d.Server, d.shown("joe")...)
	d.asks()
	d.askedNothing()
	revoked := accepted(t, d.Server, d.shown("jim")...)
	key := d.asks().UserNkey
	d.change(func() {
		d.signer = signing
		d.user = func(u *jwt.UserClaims) { u.IssuerAccount = d.app.Public }
	})
	signed := accepted(t, d.Server, d.shown("ann")...)
	d.asks()
	d.app.Claims.DefaultPermissions.Pub.Deny.Add("closed")
	push(t, d.Server, d.realm, d.app)
	denied(stays, "closed")
	d.app.Claims.RevokeAt(key, time.Now().Add(time.Minute))
	push(t, d.Server, d.realm, d.app)
	revoked.ExpectFatal("User Authentication Revoked")
	d.app.Claims.SigningKeys.Remove(signing.Public)
	push(t, d.Server, d.realm, d.app)
	signed.ExpectClosed()
	allowed(stays, "open")
	plain := enter(t, d.Server, d.app.User())
	d.app.Claims.Authorization.AuthUsers.Add(realm.NewKey(t, nkeys.CreateUser).Public)
	push(t, d.Server, d.realm, d.app)
	denied(plain, "$SYS.REQ.USER.AUTH")
	refused(t, d.Server, fmt.Sprintf(`"jwt":%q`, d.app.User(bearer).JWT)) // nobody serves there
	d.askedNothing()
}

// delegatedIdentity looks at what is shown of somebody whom the service let in.
func delegatedIdentity(t *testing.T) {
	d := startDelegated(t)
	admin := administrator(t, d.Server, d.realm)
	for name, want := range map[string]string{"": "joe", "carol": "carol"} {
		d.change(func() { d.user = func(u *jwt.UserClaims) { u.Name = name } })
		nc := natsgo.Connect(t, d.URL(""), nats.UserJWT(
			func() (string, error) { return d.sentinel.JWT, nil },
			func([]byte) ([]byte, error) { return nil, nil }), nats.UserInfo("joe", "s"))
		var info struct {
			Data struct {
				User     string `json:"user"`
				UserName string `json:"user_name"`
				Account  string `json:"account_name"`
			} `json:"data"`
		}
		ask(t, nc, "$SYS.REQ.USER.INFO", "", &info)
		if got := info.Data; got.User != want || got.UserName != name || got.Account != "APP" {
			t.Errorf("info says %+v", got)
		}
		var connections struct {
			Data struct {
				Connections []struct {
					User   string `json:"authorized_user"`
					JWT    string `json:"jwt"`
					Issuer string `json:"issuer_key"`
					Tag    string `json:"name_tag"`
				} `json:"connections"`
			} `json:"data"`
		}
		ask(t, admin, "$SYS.REQ.SERVER.PING.CONNZ", `{"auth":true,"acc":"`+d.app.Public+`"}`, &connections)
		if got := connections.Data.Connections; len(got) != 1 || got[0].User != want || got[0].JWT != "" ||
			got[0].Issuer != d.app.Public || got[0].Tag != "APP" {
			t.Errorf("connz says %+v", got)
		}
		nc.Close()
		await(t, "the connection to end", func() bool {
			ask(t, admin, "$SYS.REQ.SERVER.PING.CONNZ", `{"acc":"`+d.app.Public+`"}`, &connections)
			return len(connections.Data.Connections) == 0
		})
	}
}

// ask decodes the answer to a request.
func ask(t *testing.T, nc *nats.Conn, subject, body string, into any) {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(m.Data, into); err != nil {
		t.Fatalf("%v: %s", err, m.Data)
	}
}
