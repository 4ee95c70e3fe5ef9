package httpapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
)

const publishLine = "POST /v1/publish/a"

func TestCallerLogsInAsAModuleWithItsAddress(t *testing.T) {
	t.Parallel()
	s := start(t, app(`{ user: embedded, password: secret, allowed_connection_types: [IN_PROCESS] }
		{ user: native, password: secret, allowed_connection_types: [STANDARD] }
		{ user: web, password: secret, allowed_connection_types: [MODULE] }`))
	for _, user := range []string{"", "app:wrong", "absent", "embedded", "native"} {
		r := s.do(user, publishLine, "").expect(401, "Authorization Violation")
		if !strings.HasPrefix(r.Header.Get("WWW-Authenticate"), "Basic") {
			t.Errorf("%q: headers %v", user, r.Header)
		}
	}
	s.do("", publishLine, "", "Authorization", "Digest x").expect(401, "Basic or Bearer")
	s.do("web", publishLine, "").expect(202, "")
	s.do("web:wrong", publishLine, "").expect(401, "")
	s.awaitConnections(1)
	if open, _ := s.connections(); open[0].IP != "127.0.0.1" || open[0].Type != "module" {
		t.Errorf("/connz shows %+v", open)
	}
}

func TestBackendIsAskedOnceAndItsOutageIsNoRefusal(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	var down atomic.Bool
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		asked.Add(1)
		fmt.Fprint(w, `{"result":"allow","user":"ann"}`)
	}))
	defer backend.Close()
	s := start(t, fmt.Sprintf(`authorization { timeout: 30 }
		auth: [{ driver: http, config: { url: %q, require_result: true }, timeout: "25s" }]`, backend.URL))
	for range 5 {
		s.do("", publishLine, "", "Authorization", "Bearer one").expect(202, "")
	}
	if asked.Load() != 1 {
		t.Errorf("the backend was asked %d times", asked.Load())
	}
	down.Store(true)
	s.do("", publishLine, "", "Authorization", "Bearer one").expect(202, "")
	s.do("", publishLine, "", "Authorization", "Bearer two").expect(503, "Authentication Unavailable")
	s.do("ann", "GET /v1/subscribe/a", "").expect(503, "Authentication Unavailable")
	s.events("ann", "/v1/subscribe/a", asEventSource...).expectEnd(503)
}

func TestKeptLoginsAreBounded(t *testing.T) {
	t.Parallel()
	s := startWith(t, app("{ user: b, password: secret }, { user: c, password: secret }"), "max_logins: 2")
	for _, user := range []string{"app", "b", "app", "c", "app"} {
		s.do(user, publishLine, "").expect(202, "")
	}
	s.awaitConnections(2)
	if _, total := s.connections(); total != 3 {
		t.Errorf("%d logins, want one for each user", total)
	}
}

func TestIdleLoginMakesRoomAtTheAccountsLimit(t *testing.T) {
	t.Parallel()
	s := start(t, `authorization { timeout: 30 }
		accounts { A { limits { max_connections: 1 }, users: [{ user: app, password: secret }] } }`)
	s.expectRoomForOneSubscriber()
	s.do("app", publishLine, "").expect(503, "maximum account active connections")
}

func TestIdleLoginMakesRoomAtTheServersLimit(t *testing.T) {
	t.Parallel()
	s := start(t, `authorization { timeout: 30 }, max_connections: 1
		accounts { A { users: [{ user: app, password: secret }] } }`)
	s.expectRoomForOneSubscriber()
}

func (s *site) expectRoomForOneSubscriber() {
	s.do("app", publishLine, "").expect(202, "")
	poll.Until(s.t, func() error { // the login is idle a moment after its response
		r, err := s.http.Do(s.newRequest("app", "GET /v1/subscribe/a", ""))
		s.check(err)
		s.t.Cleanup(func() { r.Body.Close() })
		return expectStatus(r, 200)
	})
}

func expectStatus(r *http.Response, want int) error {
	if r.StatusCode != want {
		return fmt.Errorf("status %d, want %d", r.StatusCode, want)
	}
	return nil
}

func TestReloadChangesAndRevokesKeptLogins(t *testing.T) {
	t.Parallel()
	ann := func(password, subscribe string) string {
		return app(fmt.Sprintf(`{ user: ann, password: %s, permissions: { subscribe: [%s] } }`, password, subscribe))
	}
	s := start(t, ann("secret", `"_INBOX.ann.>", news, other`))
	s.withData()
	s.do("ann", "POST /v1/store/orders.a", "").expect(200, "")
	news, other := s.events("ann", "/v1/subscribe/news"), s.events("ann", "/v1/subscribe/other")

	s.reload(ann("secret", `"_INBOX_new.>", "replies.>", other`))
	news.expectEnd(403)
	poll.Until(t, func() error { return expectStatus(s.do("ann", "POST /v1/store/orders.a", "").Response, 200) })
	s.do("ann", "POST /v1/store/orders.a?inbox_prefix=replies", "").expect(200, "")
	s.do("ann", "POST /v1/store/orders.a?inbox_prefix=_INBOX", "").expect(403, "Subscription")

	s.reload(ann("changed", "other"))
	other.expectEnd(401)
	poll.Until(t, func() error { return expectStatus(s.do("ann", publishLine, "").Response, 401) })
	s.do("ann:changed", publishLine, "").expect(202, "")
}

func TestBearerJWTLogsInInOperatorMode(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	account := r.Account("APP")
	bearer := account.User(func(c *jwt.UserClaims) { c.BearerToken = true })
	s := start(t, "authorization { timeout: 30 }\n"+r.Memory(account))
	s.do("", publishLine, "", "Authorization", "Bearer "+bearer.JWT).expect(202, "")
	s.do("", publishLine, "", "Authorization", "Bearer "+account.User().JWT).expect(401, "")
}

func TestClientCertificateNamesTheUser(t *testing.T) {
	t.Parallel()
	authority := certstest.NewAuthority(t, "Root")
	pairs := make(map[string]*certstest.Pair)
	for _, name := range []string{"ann", "bob"} {
		pairs[name] = authority.Issue(t, certstest.Named("CN="+name))
	}
	block := authority.Issue(t, certstest.Localhost()).Fields()
	trusted := authority.Pair().CertFile
	config := func(more string) string {
		return fmt.Sprintf(`tls { %s, ca_file: %q, verify_and_map: true, %s }
			authorization { timeout: 30, users: [{ user: "CN=ann" }, { user: "CN=bob", permissions: { publish: b } }] }`,
			block, trusted, more)
	}
	s := start(t, config("timeout: 30"))
	as := func(pair *certstest.Pair) *site {
		caller := *s
		caller.scheme = "https"
		caller.http = &http.Client{
			Transport: &http.Transport{TLSClientConfig: authority.Client(pair)}, Timeout: natsgo.Patience,
		}
		t.Cleanup(caller.http.CloseIdleConnections)
		return &caller
	}
	ann, bob, stranger := as(pairs["ann"]), as(pairs["bob"]), as(nil)
	ann.do("", publishLine, "").expect(202, "")
	bob.do("", publishLine, "").expect(403, "Permissions")
	if r, err := stranger.http.Do(stranger.newRequest("CN=ann:", publishLine, "")); err == nil {
		t.Errorf("without a certificate: %s", s.read(r).Status)
	}
	s.reload(config(fmt.Sprintf("timeout: 30, pinned_certs: [%q]", pairs["bob"].Pin())))
	poll.Until(t, func() error { return expectStatus(ann.do("", publishLine, "").Response, 403) })
	bob.do("", "POST /v1/publish/b", "").expect(202, "")

	trusted = certstest.NewAuthority(t, "Other").Pair().CertFile
	s.reload(config("timeout: 30"))
	bob.do("", "GET /v1/subscribe/b", "").expect(403, "certificate") // a new login, on the open connection
}

func TestPlainConnectionLogsNobodyInOnceTheServerHasTLS(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	s.do("", publishLine, "").expect(202, "")
	pair := certstest.NewAuthority(t, "Root").Issue(t, certstest.Localhost())
	s.reload("tls { " + pair.Fields() + " }")
	s.do("", "GET /v1/subscribe/a", "").expect(403, "needs TLS")
}

func TestWrongPasswordIsRefusedOnceInACluster(t *testing.T) {
	t.Parallel()
	const config = `authorization { timeout: 30, user: app, password: secret }
		cluster { name: c, listen: %q, routes: ["nats://%s"], authorization { timeout: 30 } }`
	first, second := freeport.Addr(t), freeport.Addr(t)
	s := start(t, fmt.Sprintf(config, first, first))
	start(t, fmt.Sprintf(config, second, first))
	nc := s.nats("app")
	poll.Until(t, func() error {
		if len(nc.DiscoveredServers()) == 0 {
			return errors.New("the other server is not announced")
		}
		return nil
	})
	s.do("app:wrong", publishLine, "").expect(401, "Authorization Violation")
}
