package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
)

const (
	shop       = "http://shop.example"
	shopListed = `allowed_origins: "` + shop + `"` + "\n"
)

// chromium adds what Chromium sends with every request.
func chromium(header ...string) []string {
	return append(header, "User-Agent", "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language", "en-US")
}

// doAt sends a request that is addressed to a host name.
func (s *site) doAt(host, user, line string, header ...string) response {
	s.t.Helper()
	request := s.newRequest(user, line, "", header...)
	request.Host = host
	r, err := s.http.Do(request)
	s.check(err)
	return s.read(r)
}

func TestCookieCountsOnlyForAnAllowedOrigin(t *testing.T) {
	t.Parallel()
	const config = "authorization { timeout: 30, token: secret }"
	s := startWith(t, config, shopListed+"token_cookie: session")
	const cookie = "theme=dark; session=secret"
	for _, header := range [][]string{
		{"Origin", shop, "Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-origin"},
		{"Referer", shop + "/cart"},
	} {
		s.do("", publishLine, "", append(header, "Cookie", cookie)...).expect(202, "")
		r := s.do("", publishLine, "", append(header, "Cookie", "session=expired")...).expect(401, "Violation")
		if got := r.Header.Values("WWW-Authenticate"); !slices.Equal(got, []string{`Bearer realm="Trellis"`}) {
			t.Errorf("%q would open a password dialog", got)
		}
	}
	s.events("", "/v1/subscribe/a", "Origin", shop, "Cookie", cookie)
	s.do("", publishLine, "", "Cookie", cookie, "Origin", "http://other.example").expect(403, "allowed_origins")
	for _, header := range [][]string{nil, {"Sec-Fetch-Site", "none"}, {"Referer", "http://other.example/"}} {
		s.do("", publishLine, "", append(header, "Cookie", cookie)...).expect(401, "a cookie counts only")
	}
	s.do("", publishLine, "", "Origin", shop, "Cookie", cookie, "Authorization", "Bearer wrong").expect(401, "")
	s.do("", publishLine, "", "Cookie", "session=expired", "Authorization", "Bearer secret").expect(202, "")

	s.Reload(s.config(config, shopListed))
	s.do("", publishLine, "", "Origin", shop, "Cookie", cookie).expect(401, "Violation")
	line := fmt.Sprint(s.Reload(s.config(config, `token_cookie: "a b"`)))
	if !strings.Contains(line, "name of a cookie") {
		t.Errorf("an invalid name: %s", line)
	}
}

func TestCookiesHoldAUserAndPasswordOrAJWT(t *testing.T) {
	t.Parallel()
	s := startWith(t, app(`{ user: ann, password: secret, permissions: { publish: b } }`),
		shopListed+"user_cookie: u, pass_cookie: p")
	s.do("", publishLine, "", "Origin", shop, "Cookie", "u=app; p=secret").expect(202, "")
	s.do("", publishLine, "", "Origin", shop, "Cookie", "u=ann; p=secret").expect(403, "Permissions")
	s.do("", publishLine, "", "Origin", shop, "Cookie", "u=app").expect(401, "")

	r := realm.New(t)
	account := r.Account("APP")
	bearer := account.User(func(c *jwt.UserClaims) { c.BearerToken = true })
	s = startWith(t, "authorization { timeout: 30 }\n"+r.Memory(account), shopListed+"jwt_cookie: j")
	s.do("", publishLine, "", "Origin", shop, "Cookie", "j="+bearer.JWT).expect(202, "")
	s.do("", publishLine, "", "Origin", shop, "Cookie", "j="+account.User().JWT).expect(401, "")
}

func TestBrowserWithoutOriginIsJudgedByRefererAndHost(t *testing.T) {
	t.Parallel()
	s := startWith(t, app("")+"no_auth_user: app", shopListed)
	s.withData()
	s.do("", "PUT /v1/kv/b/k", "value").expect(200, "")
	const key, jobs = "GET /v1/kv/b/k", "GET /v1/subscribe/jobs?queue=workers"
	const rebound = "rebound.example:8080"
	firefox := []string{"User-Agent", "curl/8", "Accept-Language", "", "Priority", "u=4"}
	for _, line := range []string{jobs, "GET /v1/subscribe/jobs", publishLine, "DELETE /v1/kv/b/k"} {
		s.do("", line, "", chromium("Referer", "http://other.example/")...).expect(403, "other.example")
		s.do("app", line, "", chromium("Referer", "http://other.example/")...).expect(403, "other.example")
	}
	for _, line := range []string{key, jobs, "GET " + ordersPath} {
		s.doAt(rebound, "", line, chromium("Referer", "http://other.example/")...).expect(403, "other.example")
		s.doAt(rebound, "", line, chromium("Referer", "http://"+rebound+"/")...).expect(403, rebound)
		s.doAt(rebound, "", line, chromium()...).expect(403, rebound)
		s.doAt(rebound, "", line, chromium("X-Forwarded-For", "127.0.0.1")...).expect(403, rebound)
		s.doAt(rebound, "", line, firefox...).expect(403, rebound)
	}
	s.do("", jobs, "", chromium()...).expect(403, "Referer")
	s.do("app", jobs, "", chromium()...).expect(403, "Referer")

	s.events("", "/v1/subscribe/jobs?queue=workers", chromium("Referer", shop+"/")...)
	s.do("", key, "", chromium()...).expect(200, "value") // a typed address
	s.doAt("shop.example", "", key, chromium()...).expect(200, "value")
	s.doAt("proxy.example", "app", key, chromium("Referer", "http://proxy.example/")...).expect(200, "value")
	s.doAt("broker.example", "", "GET /v1/openapi.json", chromium()...).expect(200, "openapi")
	for _, program := range [][]string{
		{"User-Agent", "curl/8.14.1"},
		{"User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors"},
		{"User-Agent", "Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1"},
	} {
		s.doAt("broker.example", "", key, program...).expect(200, "value")
	}
}

// nginx sends the upstream's address as Host, or with $host the page's name without its port.
func TestPageBehindAProxyThatChangesHostReadsKeysAndStreams(t *testing.T) {
	t.Parallel()
	s := startWith(t, app("")+"no_auth_user: app", "user_cookie: u, pass_cookie: p")
	s.store(s.withData(), "orders.new", "order")
	s.do("", "PUT /v1/kv/b/k", "value").expect(200, "")
	const key, referer = "GET /v1/kv/b/k", "http://dashboard.example:8000/"
	page := chromium("Referer", referer)
	for _, user := range []string{"", "app"} {
		if r := s.do(user, key, "", page...).expect(200, "value"); r.Header["Access-Control-Allow-Origin"] != nil {
			t.Errorf("a foreign page may read the response: %v", r.Header)
		}
		s.events(user, ordersPath, page...).expect("1", "order")
	}
	s.doAt("dashboard.example", "app", key, page...).expect(200, "value")
	s.doAt("dashboard.example", "", key, page...).expect(403, "dashboard.example:8000")
	s.do("", key, "", chromium("Referer", referer, "Cookie", "u=app; p=secret")...).expect(401, "cookie")
}

func TestMadeUpCredentialsDoNotAdmitAReboundName(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	account := r.Account("APP")
	bearer := account.User(func(c *jwt.UserClaims) { c.BearerToken = true }).JWT
	const timeout = "authorization { timeout: 30 }\n"
	const empty, madeUp, right = "Basic Og==", "Basic eDp5", "Basic YXBwOnNlY3JldA==" // ":", "x:y", "app:secret"
	for name, c := range map[string]struct {
		config string
		status map[string]int // by Authorization
	}{
		"no logins": {"", map[string]int{empty: 403, madeUp: 403, "Bearer x": 403, "Bearer " + bearer: 403}},
		"no_auth_user": {
			app("") + "no_auth_user: app",
			map[string]int{empty: 403, madeUp: 401, "Bearer x": 401, "Bearer " + bearer: 403, right: 200},
		},
		"users": {app(""), map[string]int{madeUp: 401, right: 200}},
		"token": {"authorization { timeout: 30, token: secret }", map[string]int{madeUp: 401, "Bearer secret": 200}},
		"default_sentinel": {
			timeout + r.Memory(account) + "\ndefault_sentinel: " + bearer,
			map[string]int{empty: 403, madeUp: 403, "Bearer x": 403, "Bearer " + bearer: 200},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, c.config)
			for authorization, want := range c.status {
				header := chromium("Authorization", authorization, "Referer", "http://rebound.example/")
				request := s.newRequest("", "GET /v1/subscribe/a", "", header...)
				request.Host = "rebound.example"
				events, err := s.http.Do(request)
				s.check(err)
				s.check(events.Body.Close())
				if events.StatusCode != want {
					t.Errorf("%.20s gets %d, want %d", authorization, events.StatusCode, want)
				}
				if want != 200 {
					s.doAt("rebound.example", "", "GET /v1/kv/b/k", header...).expect(want, "")
				}
			}
		})
	}
}

func TestPrefetchIsNotTakenForATypedAddress(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	const jobs = "/v1/subscribe/jobs?queue=workers"
	for _, purpose := range []string{"prefetch", "prefetch;prerender"} {
		s.do("", "GET "+jobs, "", chromium("Sec-Fetch-Site", "none", "Sec-Purpose", purpose)...).expect(403, "origin")
	}
	s.events("", jobs, chromium("Sec-Fetch-Site", "none")...)
}
