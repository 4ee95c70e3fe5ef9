//go:build integration

package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

func (b *browser) awaitEnd() {
	b.t.Helper()
	await(b.t, func() error {
		if b.session().Identity != nil {
			return errors.New("the session goes on")
		}
		return nil
	})
	b.get("streams").is(http.StatusUnauthorized)
}

// logInWithKey answers the challenge with a signature.
func (b *browser) logInWithKey(credentials object, key nkeys.KeyPair) response {
	b.t.Helper()
	challenge := decode[struct{ Attempt, Nonce string }](b.post("login", credentials))
	signature, err := nonce.Client.Sign(key, []byte(challenge.Nonce))
	must(b.t, err)
	answer := object{"attempt": challenge.Attempt, "signature": signature}
	r := b.keepToken(b.post("login-signature", answer))
	b.post("login-signature", answer).is(http.StatusUnauthorized) // it counts once
	return r
}

func TestAReloadTurnsLoginsOnAndOff(t *testing.T) {
	t.Parallel()
	s := start(t, accounts(""))
	for range 2 {
		b := s.browser()
		equal(t, "login", b.session().Login, false)
		b.logIn(object{"user": "app", "password": "pw"}).is(http.StatusNotFound, "logins are off")
		s.Reload(accounts("") + loginOn)
		b = s.login("app")
		b.get("streams").ok()
		s.Reload(accounts(""))
		b.get("streams").is(http.StatusNotFound)
		s.awaitConsoleConnections(0)
	}
}

func TestPasswordLoginAndLogout(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b := s.browser()
	b.get("streams").is(http.StatusUnauthorized)
	wrong := b.logIn(object{"user": "app", "password": "guess"})
	wrong.is(http.StatusUnauthorized, "Authorization Violation")
	equal(t, "an unknown user", string(b.logIn(object{"user": "nobody", "password": "pw"}).body), string(wrong.body))
	b.logIn(object{}).is(http.StatusUnauthorized)
	b.logIn(object{"user": strings.Repeat("x", 100_000)}).is(http.StatusRequestEntityTooLarge)

	cookie := b.logIn(object{"user": "app", "password": "pw"}).ok().Cookies()[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode {
		t.Errorf("the cookie is %v", cookie)
	}
	equal(t, "identity", *b.session().Identity, "{app SHOP false false}")
	b.logIn(object{"user": "admin", "password": "pw"}).ok()
	equal(t, "identity", *b.session().Identity, "{admin SYS true false}")
	s.awaitConsoleConnections(1)

	cookie = b.logIn(object{"user": "app", "password": "pw"}).ok().Cookies()[0]
	b.post("logout", object{}).ok()
	b.header.Set("Cookie", cookie.Name+"="+cookie.Value)
	b.get("streams").is(http.StatusUnauthorized)
	s.awaitConsoleConnections(0)
}

func TestTokenStaysOutOfResponsesAndTheLog(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+`authorization { token: s3cr3t, timeout: 30 }`)
	b := s.browser()
	b.logIn(object{"token": "guess"}).is(http.StatusUnauthorized)
	body := b.logIn(object{"token": "s3cr3t"}).ok().body
	b.act("publish", object{"subject": "x"}).ok()
	s.WaitFor("Console action")
	if strings.Contains(string(body)+s.Stderr(), "s3cr3t") {
		t.Errorf("the token appears in %s or in the log", body)
	}
	b.get("streams").is(http.StatusBadGateway, "JetStream is not available")
}

func TestNKeyLogin(t *testing.T) {
	t.Parallel()
	for _, algorithm := range []nkeys.Alg{nkeys.AlgEd25519, nkeys.AlgMLDSA87} {
		key, other := realm.NewKeyOf(t, nkeys.PrefixByteUser, algorithm), realm.NewKey(t, nkeys.CreateUser)
		b := start(t, accounts("{nkey: "+key.Full+"}")+loginOn).browser()
		b.logInWithKey(object{"nkey": key.Full}, other).is(http.StatusUnauthorized)
		b.logInWithKey(object{"nkey": key.Full}, key).ok(key.Full)
	}
}

func TestOperatorModeAppliesRestrictionsAndRevocations(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	shop := r.Account("shop")
	s := start(t, r.Memory(shop)+patient+loginOn)
	hours := func(from, to time.Duration) func(*jwt.UserClaims) {
		return func(c *jwt.UserClaims) {
			at := func(offset time.Duration) string { return time.Now().UTC().Add(offset).Format(time.TimeOnly) }
			c.Locale = "UTC"
			c.Times = []jwt.TimeRange{{Start: at(from), End: at(to)}}
		}
	}
	only := func(connectionType string) func(*jwt.UserClaims) {
		return func(c *jwt.UserClaims) { c.AllowedConnectionTypes.Add(connectionType) }
	}
	for name, c := range map[string]struct {
		change func(*jwt.UserClaims)
		status int
	}{
		"own network":     {func(c *jwt.UserClaims) { c.Src.Add("127.0.0.0/8") }, http.StatusOK},
		"other network":   {func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") }, http.StatusUnauthorized},
		"within hours":    {hours(-time.Hour, time.Hour), http.StatusOK},
		"outside hours":   {hours(2*time.Hour, 3*time.Hour), http.StatusUnauthorized},
		"standard only":   {only("STANDARD"), http.StatusOK},
		"MQTT only":       {only("MQTT"), http.StatusUnauthorized},
		"in process only": {only("IN_PROCESS"), http.StatusUnauthorized},
	} {
		user := shop.User(c.change)
		if err := s.browser().logInWithKey(object{"jwt": user.JWT}, user).check(c.status); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	user, b := shop.User(func(c *jwt.UserClaims) { c.Limits.Payload = 100 }), s.browser()
	b.logInWithKey(object{"jwt": user.JWT}, user).ok(`"account_name":"shop"`)
	b.act("publish", object{"subject": "x", "payload": make([]byte, 101)}).is(http.StatusRequestEntityTooLarge)
	b.act("publish", object{"subject": "x", "payload": make([]byte, 100)}).ok()
	live := b.follow("subject=x")
	shop.Claims.RevokeAt(user.Public, time.Now().Add(time.Hour))
	s.Reload(r.Memory(shop) + patient + loginOn)
	live.expectEnd("")
	b.awaitEnd()
	b.logInWithKey(object{"jwt": user.JWT}, user).is(http.StatusUnauthorized)
}

func TestAuthCalloutDecidesWithTheBrowsersAddress(t *testing.T) {
	t.Parallel()
	issuer := realm.NewKey(t, nkeys.CreateAccount)
	s := start(t, loginOn+fmt.Sprintf(`
		accounts { AUTH { users: [{user: service, password: pw}] }, SHOP {} }
		authorization { timeout: 30, auth_callout { issuer: %s, account: AUTH, auth_users: [service] } }
		`, issuer.Public))
	service := s.client("service")
	_, err := service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		asked, err := jwt.DecodeAuthorizationRequestClaims(string(m.Data))
		if err != nil {
			t.Error(err)
			return
		}
		user, answer := jwt.NewUserClaims(asked.UserNkey), jwt.NewAuthorizationResponseClaims(asked.UserNkey)
		user.Audience, answer.Audience = "SHOP", asked.Server.ID
		user.Pub.Allow.Add("allowed")
		if asked.ConnectOptions.Password == "pw" && asked.ClientInformation.Host == "127.0.0.1" {
			answer.Jwt = realm.Encode(t, user, issuer)
		} else {
			answer.Error = "no"
		}
		_ = m.Respond([]byte(realm.Encode(t, answer, issuer)))
	})
	must(t, err)
	natsgo.Flush(t, service)
	s.browser().logIn(object{"user": "ann", "password": "guess"}).is(http.StatusUnauthorized)
	b := s.login("ann")
	equal(t, "account", b.session().Identity.Account, "SHOP")
	b.act("publish", object{"subject": "allowed"}).ok()
	b.act("publish", object{"subject": "other"}).is(http.StatusForbidden)
}

func TestAReloadChangesOrEndsASession(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("{user: ann, password: pw}, {user: bob, password: pw}")+loginOn)
	ann, bob := s.login("ann"), s.login("bob")
	live := ann.follow("subject=news")
	const restricted = `{user: ann, password: pw, permissions: {publish: {deny: ">"}, subscribe: {deny: news}}}`
	s.Reload(accounts(restricted) + loginOn)
	bob.awaitEnd()
	live.expectEnd("Permissions Violation for Subscription")
	await(t, func() error { return ann.get("streams").check(http.StatusForbidden, "Permissions Violation") })
}

func TestSessionFollowsAChangedMaxPayload(t *testing.T) {
	t.Parallel()
	const small, large = "max_payload: 2KB\n", "max_payload: 16KB\n"
	s := start(t, accounts("")+loginOn+small)
	b := s.login("app")
	publish := func(status int) {
		t.Helper()
		await(t, func() error {
			return b.act("publish", object{"subject": "news", "payload": make([]byte, 4096)}).check(status)
		})
	}
	publish(http.StatusRequestEntityTooLarge)
	s.Reload(accounts("") + loginOn + large)
	publish(http.StatusOK)
	s.Reload(accounts("") + loginOn + small)
	publish(http.StatusRequestEntityTooLarge)
	b.get("streams").ok()
}

func TestSessionsExpire(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"session_lifetime", "idle_timeout"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			s := start(t, accounts("")+`console { login: true, `+option+`: "1s" }`)
			began := time.Now()
			b := s.login("app")
			if option == "idle_timeout" { // a request would keep it alive
				s.awaitConsoleConnections(0)
			}
			b.awaitEnd()
			if lasted := time.Since(began); lasted < time.Second {
				t.Errorf("the session lasted %v", lasted)
			}
		})
	}
}

func TestOneUserCannotTakeAllSessions(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+"console { login: true, max_sessions: 2 }")
	first, second := s.login("app"), s.login("app")
	s.login("admin")
	first.awaitEnd()
	second.get("streams").ok()
	s.browser().logIn(object{"user": "other", "password": "pw"}).is(http.StatusServiceUnavailable, "max_sessions")
	s.awaitConsoleConnections(2)
}

func TestTenantsCannotTakeAllSessions(t *testing.T) {
	t.Parallel()
	s := start(t, `accounts {
			A { users: [{user: a1, password: pw}, {user: a2, password: pw}] }
			B { users: [{user: b, password: pw}] }
			SYS { users: [{user: admin, password: pw}] }
		}
		system_account: SYS
		console { login: true, max_sessions: 2 }`)
	first := s.login("a1")
	second := s.login("a2")
	s.login("b")
	first.awaitEnd()
	operator := s.login("admin")
	second.awaitEnd()
	s.browser().logIn(object{"user": "a1", "password": "pw"}).is(http.StatusServiceUnavailable, "max_sessions")
	operator.get("cluster/servers").ok()
}

func TestGuessingIsSlowedDown(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b := s.browser()
	for range 15 {
		b.logIn(object{"user": "app", "password": "pw"}).ok() // success is free
	}
	for guesses := 0; ; guesses++ {
		r := b.logIn(object{"user": fmt.Sprint("user", guesses), "password": "guess"})
		if r.StatusCode == http.StatusTooManyRequests && guesses >= 10 && r.Header.Get("Retry-After") != "" {
			break
		}
		r.is(http.StatusUnauthorized)
		if guesses > 100 {
			t.Fatal("guesses are not limited")
		}
	}
	b.get("streams").ok()
}

// startWithService starts a server whose logins go to a web service, and then to the configured user admin. The service
// fails until up is set.
func startWithService(t *testing.T, up *atomic.Bool) *site {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		fmt.Fprint(w, `{"result":"allow"}`)
	}))
	t.Cleanup(service.Close)
	return start(t, loginOn+fmt.Sprintf(`authorization { timeout: 30, users: [{ user: admin, password: pw }] }
		auth: [{ driver: http, config: { url: %q } }, { driver: userpass }]`, service.URL))
}

func TestAnOutageLocksNobodyOut(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	b, ann := startWithService(t, &up).browser(), object{"user": "ann", "password": "pw"}
	for range 40 {
		b.logIn(ann).is(http.StatusServiceUnavailable, "Authentication Unavailable")
	}
	up.Store(true)
	b.logIn(ann).ok()
}

func TestGuessingIsSlowedDownDuringAnOutage(t *testing.T) {
	t.Parallel()
	b := startWithService(t, new(atomic.Bool)).browser()
	b.logIn(object{"user": "admin", "password": "pw"}).ok() // so a failure tells that a password is wrong
	for range 1000 {
		r := b.logIn(object{"user": "admin", "password": "guess"})
		r.is(http.StatusServiceUnavailable)
		if r.Header.Get("Retry-After") != "" {
			return
		}
	}
	t.Error("guesses are not limited")
}

func TestOtherSitesAreRefused(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, sub := s.login("app"), natsgo.Subscribe(t, s.client("app"), "x")
	own := b.header
	with := func(name, value string) *browser {
		b.header = own.Clone()
		b.header.Set(name, value)
		return b
	}
	publish, credentials := object{"subject": "x"}, object{"user": "app", "password": "pw"}
	for _, h := range [][2]string{
		{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "http://127.0.0.1:1"},
		{"Origin", "null"},
	} {
		with(h[0], h[1]).act("publish", publish).is(http.StatusForbidden, "other sites")
		b.post("login", credentials).is(http.StatusForbidden)
		b.get("session").is(http.StatusForbidden)
	}
	with("Trellis-Csrf-Token", "").act("publish", publish).is(http.StatusForbidden, "CSRF")
	with("Trellis-Csrf-Token", s.login("app").session().Token).post("logout", object{}).is(http.StatusForbidden)
	with("Content-Type", "text/plain").post("login", credentials).is(http.StatusUnsupportedMediaType)
	b.get("actions/publish?subject=x").is(http.StatusMethodNotAllowed)

	r := with("Origin", s.web.URL()).act("publish", object{"subject": "x", "payload": []byte("own")}).ok()
	natsgo.Expect(t, sub, "x", "own")
	if h := r.Header; h.Get("Access-Control-Allow-Origin") != "" || h.Get("Cache-Control") != "no-store" {
		t.Errorf("the headers are %v", h)
	}
}

func TestPlainHTTPNeedsLocalhostOrTheOption(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b := s.browser()
	b.header.Set("Host", "console.example")
	b.get("session").ok("allow_plain_http")
	b.logIn(object{"user": "app", "password": "pw"}).is(http.StatusForbidden, "plain HTTP")
	s.Reload(accounts("") + "console { login: true, allow_plain_http: true }")
	b.logIn(object{"user": "app", "password": "pw"}).ok()
}

func TestLoginDoesNotReplaceAClientCertificate(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	config := accounts(`{user: "CN=ann"}`) + fmt.Sprintf(`
		https: "127.0.0.1:-1"
		tls { %s, ca_file: %q, verify_and_map: true, timeout: 30 }
		`, ca.Issue(t, certstest.Localhost()).Fields(), ca.Pair().CertFile)
	s := siteOf(t, server.Start(t, server.Options{Config: config + loginOn}))
	b, credentials := s.browser(), object{"user": "app", "password": "pw"}
	b.logIn(credentials).is(http.StatusForbidden, "allow_without_client_cert")

	s.Reload(config + "console { login: true, allow_without_client_cert: true }")
	b.logIn(object{"user": "CN=ann"}).is(http.StatusForbidden)
	b.logIn(object{"user": "CN=ann", "token": "any"}).is(http.StatusForbidden)
	b.logIn(object{"user": "CN=ann", "password": "any"}).is(http.StatusUnauthorized)
	equal(t, "secure", b.logIn(credentials).ok().Cookies()[0].Secure, true)
	b.get("streams").ok()
}

func TestAccountLimitsAndInboxPermissionsApply(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+patient+`
		jetstream { store_dir: store }
		accounts { SHOP {
			jetstream: enabled, limits { max_connections: 1 }
			users: [{user: app, password: pw, permissions: {subscribe: "_OWN.>"}}]
		} }`)
	b := s.login("app")
	b.get("streams").is(http.StatusForbidden, "Subscription to", "_INBOX")
	credentials := object{"user": "app", "password": "pw", "inbox_prefix": "_OWN"}
	s.browser().logIn(credentials).is(http.StatusUnauthorized, "maximum account active connections")
	b.post("logout", object{}).ok()
	s.awaitConsoleConnections(0)
	b.logIn(credentials).ok()
	b.get("streams").ok()
}

func TestShutdownDoesNotWaitForALiveSubscription(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	live := s.login("app").follow("subject=x")
	equal(t, "exit code", s.Stop(), 0)
	live.expectEnd("")
}
