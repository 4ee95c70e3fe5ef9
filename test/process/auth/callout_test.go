//go:build integration

package auth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// asked is a request as the service got it.
type asked struct {
	*jwt.AuthorizationRequestClaims
	message *nats.Msg
}

// callout is a server that asks a service about connections, and that service. By default the
// service lets everybody into the account APP.
type callout struct {
	*server.Server
	t      *testing.T
	clock  *clocktest.Manual // nil for a server on real time
	issuer nkeys.KeyPair
	curve  nkeys.KeyPair // of the service, nil when requests are in the open
	// conn is the service's own connection.
	conn *nats.Conn
	// requests are those that were made, in order.
	requests chan asked
	mu       sync.Mutex // guards all below
	// user and response change what the service answers; silent has it say nothing.
	user     func(*jwt.UserClaims)
	response func(*jwt.AuthorizationResponseClaims)
	body     func([]byte) []byte
	seal     bool
	// signer is who signs users, nil: the issuer.
	signer nkeys.KeyPair
	silent bool
}

// calloutConfig has users of the service's own account, of one that people are let into and of
// another. more are further settings of the callout.
func calloutConfig(issuer, more string) string {
	return fmt.Sprintf(`accounts {
  AUTH { users: [ {user: service, password: s}, {user: aide, password: s} ] }
  APP { users: [ {user: local, password: s} ] }
  OTHER { users: [ {user: stranger, password: s} ] }
}
authorization { timeout: 4, auth_callout { issuer: %s, account: AUTH, auth_users: [ service, aide ], %s } }
`, issuer, more)
}

func startCallout(t *testing.T, more string, prepare ...func(*callout)) *callout {
	t.Helper()
	c := &callout{t: t, requests: make(chan asked, 64)}
	for _, p := range prepare {
		p(c)
	}
	c.issuer = created(t, nkeys.CreateAccount)
	if c.curve != nil {
		more += " xkey: " + publicKey(t, c.curve)
	}
	if config := calloutConfig(publicKey(t, c.issuer), more); c.clock != nil {
		c.Server = startAt(t, c.clock, config)
	} else {
		c.Server = start(t, config)
	}
	c.listen(c.URL("service:s"))
	return c
}

// listen connects the service and has it answer.
func (c *callout) listen(url string, options ...nats.Option) {
	c.t.Helper()
	c.conn = natsgo.Connect(c.t, url, options...)
	if _, err := c.conn.Subscribe("$SYS.REQ.USER.AUTH", c.serve); err != nil {
		c.t.Fatal(err)
	}
	natsgo.Flush(c.t, c.conn)
}

func created(t *testing.T, create func() (nkeys.KeyPair, error)) nkeys.KeyPair {
	t.Helper()
	pair, err := create()
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

func publicKey(t *testing.T, pair nkeys.KeyPair) string {
	t.Helper()
	public, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return public
}

// serve answers one request.
func (c *callout) serve(m *nats.Msg) {
	text := m.Data
	if c.curve != nil {
		var err error
		if text, err = c.curve.Open(text, m.Header.Get("Nats-Server-Xkey")); err != nil {
			c.t.Errorf("the request cannot be unsealed: %v", err)
			return
		}
	}
	claims, err := jwt.DecodeAuthorizationRequestClaims(string(text))
	if err != nil {
		c.t.Errorf("the request cannot be read: %v", err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests <- asked{claims, m}
	if c.silent {
		return
	}
	answer, err := c.answer(claims)
	if err == nil && c.seal {
		answer, err = c.curve.Seal(answer, claims.Server.XKey)
	}
	if err == nil {
		err = m.Respond(answer)
	}
	if err != nil {
		c.t.Error(err)
	}
}

// change has the service answer otherwise from now on.
func (c *callout) change(how func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	how()
}

func (c *callout) answer(request *jwt.AuthorizationRequestClaims) ([]byte, error) {
	user := jwt.NewUserClaims(request.UserNkey)
	user.Audience = "APP"
	if c.user != nil {
		c.user(user)
	}
	signer := c.issuer
	if c.signer != nil {
		signer = c.signer
	}
	token, err := user.Encode(signer)
	if err != nil {
		return nil, err
	}
	response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	response.Audience, response.Jwt = request.Server.ID, token
	if c.response != nil {
		c.response(response)
	}
	answer, err := response.Encode(c.issuer)
	if c.body != nil {
		return c.body([]byte(answer)), err
	}
	return []byte(answer), err
}

// asks returns the next request.
func (c *callout) asks() asked { return natsgo.Await(c.t, "the request", c.requests) }

// askedNothing fails when there was a request that no test has looked at.
func (c *callout) askedNothing() {
	c.t.Helper()
	natsgo.Flush(c.t, c.conn)
	select {
	case r := <-c.requests:
		c.t.Errorf("the service was asked about %+v", r.ConnectOptions)
	default:
	}
}

// told returns the reason of the next event in the service's account.
func told(t *testing.T, sub *nats.Subscription) (account, reason string) {
	t.Helper()
	m, err := sub.NextMsg(natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	var event struct {
		Client struct {
			Account string `json:"acc"`
		} `json:"client"`
		Reason *string `json:"reason"`
	}
	if err := json.Unmarshal(m.Data, &event); err != nil || event.Reason == nil {
		t.Fatalf("%v: %s", err, m.Data)
	}
	return event.Client.Account, *event.Reason
}

func TestCallout(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #136 failed logins trigger one callout", func(t *testing.T) {
			c := startCallout(t, "")
			for user, members := range map[string][]string{
				"nobody": {password("nobody", "s")}, "local": {password("local", "wrong")}, "": nil,
			} {
				in, _ := account(t, c.Server, members...)
				if r := c.asks(); in != "APP" || r.ConnectOptions.Username != user {
					t.Errorf("%q is in %s, the service was asked about %q", user, in, r.ConnectOptions.Username)
				}
			}
			c.askedNothing()
		}},
		{"spec 03 #137 auth_users bypass the callout", func(t *testing.T) {
			c := startCallout(t, "")
			accepted(t, c.Server, password("aide", "s"))
			refused(t, c.Server, password("aide", "wrong"))
			c.askedNothing()
		}},
		{"spec 03 #138 allowed_accounts limits delegation", func(t *testing.T) {
			c := startCallout(t, "allowed_accounts: [ APP ]")
			for _, login := range []struct {
				user, password, account string
				asked                   bool
			}{{"local", "s", "APP", true}, {"stranger", "s", "OTHER", false}, {"stranger", "wrong", "APP", true}, {"nobody", "s", "APP", true}} {
				if in, _ := account(t, c.Server, password(login.user, login.password)); in != login.account {
					t.Errorf("%s with %s is in %s, want %s", login.user, login.password, in, login.account)
				}
				if login.asked {
					c.asks()
				}
				c.askedNothing()
			}
		}},
		{"spec 03 #139 callout request describes the client", calloutRequest},
		{"spec 03 #140 callout response sets account and permissions", func(t *testing.T) {
			c := startCallout(t, "", func(c *callout) {
				c.user = func(u *jwt.UserClaims) {
					u.Name = "carol"
					u.Pub.Deny.Add("a")
				}
			})
			conn := accepted(t, c.Server, password("nobody", "s"))
			conn.Send(wire.Pub("a", "x"))
			conn.ExpectErr(`Permissions Violation for Publish to "a"`)
			conn.Send("SUB in 1\r\n", wire.PubReply("$SYS.REQ.USER.INFO", "in", ""))
			if got := conn.Next(); !strings.Contains(got, `"user":"carol","account":"APP"`) {
				t.Errorf("the user is %s", got)
			}
		}},
		{"spec 03 #141 callout failures publish their reason", calloutFailures},
		{"spec 04 #75 callout refusal publishes an account event", func(t *testing.T) {
			c := startCallout(t, "")
			events := natsgo.Subscribe(t, c.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
			outside := natsgo.Subscribe(t, natsgo.Connect(t, c.URL("local:s")), "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
			c.change(func() { c.response = func(r *jwt.AuthorizationResponseClaims) { r.Jwt, r.Error = "", "no" } })
			refused(t, c.Server, password("nobody", "s"))
			if in, reason := told(t, events); in != "AUTH" || reason != "Auth callout service returned an error: no" {
				t.Errorf("told in %s: %q", in, reason)
			}
			natsgo.Flush(t, c.conn)
			if n, _, err := outside.Pending(); n > 0 || err != nil {
				t.Errorf("another account was told %d times, %v", n, err)
			}
		}},
		{"spec 03 #142 unanswered callout times out", func(t *testing.T) {
			c := startCallout(t, "", func(c *callout) { c.silent = true })
			events := natsgo.Subscribe(t, c.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
			began := time.Now()
			refused(t, c.Server, password("nobody", "s"))
			if took := time.Since(began); took < time.Second {
				t.Errorf("refused after %v", took)
			}
			if in, reason := told(t, events); in != "AUTH" || reason != "" {
				t.Errorf("told in %s: %q", in, reason)
			}
		}},
		{"spec 03 #143 xkey encrypts the callout", func(t *testing.T) {
			for _, sealed := range []bool{true, false} {
				c := startCallout(t, "", func(c *callout) { c.curve, c.seal = created(t, nkeys.CreateCurveKeys), sealed })
				conn := accepted(t, c.Server, password("nobody", "s"))
				if r, want := c.asks(), conn.Info()["xkey"]; r.message.Header.Get("Nats-Server-Xkey") != want || r.Server.XKey != want {
					t.Errorf("the header is %v and the request says %s, the server has %v", r.message.Header, r.Server.XKey, want)
				}
			}
		}},
		{"spec 03 #144 clients cannot publish callout requests", func(t *testing.T) {
			c := startCallout(t, "", func(c *callout) { c.user = func(u *jwt.UserClaims) { u.Audience = "AUTH" } })
			for _, user := range []string{"aide", "nobody"} {
				conn := accepted(t, c.Server, password(user, "s"))
				conn.Send(wire.Pub("$SYS.REQ.USER.AUTH", "x"))
				conn.ExpectErr(`Permissions Violation for Publish to "$SYS.REQ.USER.AUTH"`)
			}
		}},
		{"spec 03 #146 callout expiry and time ranges disconnect", func(t *testing.T) {
			for _, limit := range []func(u *jwt.UserClaims, now time.Time){
				func(u *jwt.UserClaims, now time.Time) {
					u.Expires = now.Add(lifetime).Unix()
					u.Src.Add("127.0.0.0/8")
				},
				func(u *jwt.UserClaims, now time.Time) {
					u.Locale = "UTC"
					u.Times = []jwt.TimeRange{{
						Start: now.Add(-time.Minute).Format(time.TimeOnly), End: now.Add(lifetime).Format(time.TimeOnly),
					}}
				},
			} {
				c := startCallout(t, "", func(c *callout) {
					c.clock = virtual.NewClock()
					c.user = func(u *jwt.UserClaims) { limit(u, c.clock.Now().UTC()) }
				})
				conn := accepted(t, c.Server, password("nobody", "s"))
				outlive(c.clock, conn)
				conn.ExpectFatal("User Authentication Expired")
			}
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

// calloutRequest looks at everything that a request says.
func calloutRequest(t *testing.T) {
	c := startCallout(t, "")
	conn := wire.Open(t, c.Addr())
	conn.Send(wire.Login(password("nobody", "s"), `"name":"n","lang":"l","version":"1.2","protocol":1`))
	conn.Sync()
	r, info := c.asks(), conn.Info()
	if r.Issuer != info["server_id"] || r.Server.ID != info["server_id"] || r.Server.Name != info["server_name"] ||
		r.Server.Version != info["version"] || r.Server.Host != "127.0.0.1" || r.Server.XKey != "" {
		t.Errorf("the server is %q: %+v", r.Issuer, r.Server)
	}
	if r.Subject != publicKey(t, c.issuer) || r.Audience != "nats-authorization-request" || r.AuthorizationRequest.Version != 2 {
		t.Errorf("from %s for %s, version %d", r.Subject, r.Audience, r.AuthorizationRequest.Version)
	}
	if left := time.Until(time.Unix(r.Expires, 0)); left > 4*time.Second || left < -time.Minute {
		t.Errorf("the request is good for %v", left)
	}
	if !nkeys.IsValidPublicUserKey(r.UserNkey) {
		t.Errorf("the user's key is %q", r.UserNkey)
	}
	if i := r.ClientInformation; i.Host != "127.0.0.1" || i.ID == 0 || i.User != "nobody" || i.Name != "n" || i.Kind != "Client" || i.Type != "nats" || i.Nonce != "" {
		t.Errorf("the client is %+v", i)
	}
	want := jwt.ConnectOptions{Username: "nobody", Password: "s", Name: "n", Lang: "l", Version: "1.2", Protocol: 1}
	if r.ConnectOptions != want {
		t.Errorf("it showed %+v", r.ConnectOptions)
	}
	calloutNonce(t)
}

// calloutNonce is asked about a key that signs the nonce, which is there when somebody has a key.
func calloutNonce(t *testing.T) {
	public, pair := newKey(t)
	_, known := newKey(t)
	issuer := created(t, nkeys.CreateAccount)
	c := &callout{t: t, requests: make(chan asked, 1), issuer: issuer}
	c.Server = start(t, fmt.Sprintf("accounts { AUTH { users: [ {user: service, password: s}, {nkey: %s} ] }, APP {} }\n"+
		"authorization { auth_callout { issuer: %s, account: AUTH, auth_users: [ service ] } }\n", publicKey(t, known), publicKey(t, issuer)))
	c.listen(c.URL("service:s"))
	conn := wire.Open(t, c.Addr())
	conn.Send(wire.Login(signed(t, conn, public, pair, base64.RawURLEncoding)))
	conn.Sync()
	if r := c.asks(); r.ClientInformation.Nonce != conn.Info()["nonce"] || r.ConnectOptions.Nkey != public || r.ConnectOptions.SignedNonce == "" {
		t.Errorf("the client is %+v and showed %+v, the nonce was %v", r.ClientInformation, r.ConnectOptions, conn.Info()["nonce"])
	}
}

// calloutFailures has the service lie in every way that a program of its own can.
func calloutFailures(t *testing.T) {
	other := created(t, nkeys.CreateAccount)
	_, stranger := newKey(t)
	wrongUser, wrongServer := publicKey(t, stranger), publicKey(t, created(t, nkeys.CreateServer))
	c := startCallout(t, "")
	forged := func(r *jwt.AuthorizationResponseClaims) {
		user := jwt.NewUserClaims(r.Subject)
		user.Audience = "APP"
		r.Jwt, _ = user.Encode(other)
	}
	events := natsgo.Subscribe(t, c.conn, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	for _, lie := range []struct {
		user     func(*jwt.UserClaims)
		response func(*jwt.AuthorizationResponseClaims)
		reason   string
	}{
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Subject = wrongUser }, reason: "Auth callout violation: auth callout response is not for expected user"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Audience = wrongServer }, reason: "Auth callout violation: auth callout response is not for server"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt, r.Error = "", "no" }, reason: "Auth callout service returned an error: no"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt = "" }, reason: "Authorization response had validation errors: Error or Jwt is required"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Expires = 1 }, reason: "Authorization response had validation errors: claim is expired"},
		{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt = "garbage" }, reason: "Expected 3 chunks"},
		{response: forged, reason: `Wrong issuer for auth callout response on account "AUTH", expected "` + publicKey(t, c.issuer) + `" got "` + publicKey(t, other) + `"`},
		{user: func(u *jwt.UserClaims) { u.Subject = wrongUser }, reason: "Expected authorized user of "},
		{user: func(u *jwt.UserClaims) { u.Audience = "NOWHERE" }, reason: `No valid account "NOWHERE" for auth callout response on account "AUTH": account missing`},
		{user: func(u *jwt.UserClaims) { u.Expires = 1 }, reason: "Error validating user JWT: claim is expired"},
		{user: func(u *jwt.UserClaims) { u.AllowedConnectionTypes = jwt.StringList{"WEBSOCKET"} }, reason: `Authorized user on account "AUTH" not allowed to use connection type`},
		{user: func(u *jwt.UserClaims) { u.ProxyRequired = true }, reason: "Proxy connection required"},
	} {
		c.change(func() { c.user, c.response = lie.user, lie.response })
		refused(t, c.Server, password("nobody", "s"))
		c.asks()
		if in, reason := told(t, events); in != "AUTH" || !strings.HasPrefix(reason, lie.reason) {
			t.Errorf("told in %s: %q, want %q", in, reason, lie.reason)
		}
		c.WaitForAt("WRN", lie.reason)
	}
}
