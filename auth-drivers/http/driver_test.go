package http

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/sso"
)

// echo is a service whose status is the user's name, and whose body is the client's.
func echo(w http.ResponseWriter, r *http.Request) {
	var posted credentials
	if json.NewDecoder(r.Body).Decode(&posted) != nil || r.Method != http.MethodPost {
		w.WriteHeader(http.StatusTeapot)
		return
	}
	status, _ := strconv.Atoi(posted.User + posted.Token)
	w.Header().Set("Location", "/elsewhere")
	w.WriteHeader(status)
	fmt.Fprint(w, posted.Client)
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func answer(status int, body string) auth.Attempt {
	return auth.Attempt{User: strconv.Itoa(status), Password: "the-password", Name: body}
}

// TestConformance is not parallel, because the suite counts goroutines.
func TestConformance(t *testing.T) {
	none := auth.Subjects{Allow: []string{}}
	cases := []authtest.Case{
		{Name: "no restrictions", Attempt: answer(200, "\ufeff{}\r\n"), Outcome: auth.Accept,
			Identity: &auth.Identity{User: "200", Key: "200"}},
		{Name: "empty lists", Attempt: answer(200, `{"publish": [], "subscribe": []}`),
			Outcome: auth.Accept, Identity: &auth.Identity{
				User: "200", Key: "200", Permissions: &auth.Permissions{Publish: none, Subscribe: none},
			}},
		{Name: "token", Outcome: auth.Accept, Attempt: auth.Attempt{
			Token: "200", Name: `{"user": "ann", "account": "SHOP", "subscribe": ["a.> q"], "expires": 4102444800.5}`,
		}, Identity: &auth.Identity{
			User: "ann", Key: "ann", Renamed: true, Account: "SHOP", Expires: time.Unix(4102444800, 0),
			Permissions: &auth.Permissions{Subscribe: auth.Subjects{Allow: []string{"a.> q"}}},
		}},
		{Name: "token without a name", Attempt: auth.Attempt{Token: "200", Name: "{}"}, Fails: true},
		{Name: "401", Attempt: answer(401, "{}"), Outcome: auth.Reject},
		{Name: "403 with a long page", Attempt: answer(403, strings.Repeat("x", 2000)), Outcome: auth.Reject},
		{Name: "404", Attempt: answer(404, "{}"), Outcome: auth.NotMine},
		{Name: "no credentials", Outcome: auth.NotMine},
		{Name: "no_auth_user", Attempt: auth.Attempt{User: "401", Default: true}, Outcome: auth.NotMine},
		{Name: "binary password", Attempt: auth.Attempt{User: "200", Password: "\xff"}, Outcome: auth.NotMine},
		{Name: "an error that quotes the password", Attempt: answer(200, `{"the-password": 1}`), Fails: true},
		{Name: "an error that quotes the secret", Attempt: answer(200, `{"the-secret": 1}`), Fails: true},
	}
	authtest.Run(t, authtest.Suite{
		Driver: Driver{}, Cases: cases,
		Settings: fmt.Sprintf(`{"url": %q, "secret": "the-secret", "max_response": 1000}`, serve(t, echo)),
		Invalid: map[string]string{
			"no URL":          `{}`,
			"another scheme":  `{"url": "ftp://127.0.0.1"}`,
			"plain text":      `{"url": "http://users.example.com"}`,
			"an empty secret": `{"url": "http://127.0.0.1", "secret": ""}`,
			"two lines":       `{"url": "http://127.0.0.1", "secret": "the-secret\r\n"}`,
			"two logins":      `{"url": "http://a:b@127.0.0.1", "secret": "the-secret"}`,
			"CA without TLS":  `{"url": "http://127.0.0.1", "ca_file": "ca.pem"}`,
			"no key":          `{"url": "https://127.0.0.1", "cert_file": "cert.pem"}`,
			"a missing CA":    `{"url": "https://127.0.0.1", "ca_file": "missing.pem"}`,
		},
	})
}

func TestUnclearResponsesAreErrors(t *testing.T) {
	t.Parallel()
	var redirected atomic.Bool
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		redirected.CompareAndSwap(false, r.URL.Path == "/elsewhere")
		echo(w, r)
	})
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "max_response": 100}`, url))
	expect := func(attempt auth.Attempt, want string) {
		t.Helper()
		if verdict, err := a.Authenticate(t.Context(), &attempt); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s %s: got %+v, %v; want %q", attempt.User, attempt.Name, verdict, err, want)
		}
	}
	for _, status := range []int{201, 204, 301, 302, 307, 308, 400, 429, 500, 503} {
		expect(answer(status, "{}"), fmt.Sprint("status ", status))
	}
	if redirected.Load() {
		t.Error("a redirect was followed")
	}
	for body, want := range map[string]string{
		``: "not a JSON object", `null`: "not a JSON object", `[]`: "not a JSON object", `{}{}`: "not a JSON object",
		`{"publish": []`:                     "not a JSON object",
		`{}` + strings.Repeat(" ", 99):       "exceeds max_response",
		`{"error": "no such user"}`:          `unknown member "error"`,
		`{"publish": [], "Publish": [">"]}`:  `unknown member "Publish"`,
		`{"publish": [], "publish": [">"]}`:  "twice",
		`{"user": "a", "\u0075ser": "root"}`: "twice",
		`{"publish": null}`:                  "publish must be a JSON list",
		`{"subscribe": "a"}`:                 "subscribe must be a JSON list",
		`{"publish": [null]}`:                "not a valid subject",
		`{"publish": ["a b"]}`:               "not a valid subject",
		`{"account": null}`:                  "account is empty or null",
		`{"account": ""}`:                    "account is empty or null",
		`{"user": null}`:                     "user is empty or null",
		`{"user": ""}`:                       "user is empty or null",
		`{"user": "a\r\nb"}`:                 "control character",
		`{"expires": null}`:                  "seconds since 1970",
		`{"expires": 0}`:                     "seconds since 1970",
		`{"user": 1}`:                        "user must be a string",
		`{"expires": 1767225600000}`:         "seconds since 1970",
		`{"expires": "2026-01-01"}`:          "seconds since 1970",
	} {
		expect(answer(200, body), want)
	}
}

func TestTheRequestHasTheCredentialsAndTheSecret(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Header.Get("Authorization") + " " + r.Header.Get("Content-Type") + " " + string(body)
		fmt.Fprint(w, "{}")
	})
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "secret": "s"}`, url))
	attempt := auth.Attempt{User: `a"b`, Password: "p", Name: "n", Remote: netip.MustParseAddrPort("10.0.0.7:1")}
	if _, err := a.Authenticate(t.Context(), &attempt); err != nil {
		t.Fatal(err)
	}
	const want = `Bearer s application/json {"user":"a\"b","password":"p","client":"n","address":"10.0.0.7"}`
	if got := <-requests; got != want {
		t.Errorf("got %s", got)
	}
}

func TestBothSidesOfTLSAreVerified(t *testing.T) {
	t.Parallel()
	certFile, keyFile := sso.Certificate(t)
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	ca := fmt.Sprintf(`"ca_file": %q`, certFile)
	client := fmt.Sprintf(`"cert_file": %q, "key_file": %q`, certFile, keyFile)
	for settings, works := range map[string]bool{ca + "," + client: true, ca: false, client: false} {
		a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": "%s/?key=url-secret", %s}`, s.URL, settings))
		_, err := a.Authenticate(t.Context(), new(answer(200, "{}")))
		if works != (err == nil) || strings.Contains(fmt.Sprint(err), "url-secret") {
			t.Errorf("with %s: %v", settings, err)
		}
	}
}

// checkResponse expects the lists of an accepted response to be those that encoding/json finds.
func checkResponse(t rapid.TB, text string) {
	record, err := parseResponse([]byte(text))
	if err != nil {
		return
	}
	var want struct{ Publish, Subscribe []string }
	err = json.Unmarshal([]byte(strings.TrimPrefix(text, "\ufeff")), &want)
	if err != nil || !reflect.DeepEqual(record.Publish, want.Publish) ||
		!reflect.DeepEqual(record.Subscribe, want.Subscribe) {
		t.Errorf("%s: got %#v, want %#v, %v", text, record, want, err)
	}
}

func TestAcceptedResponsesHaveOneMeaning(t *testing.T) {
	t.Parallel()
	member := rapid.StringMatching(`"(publish|Publish|subscribe|user)":(null|\[\]|\["[ab>]"\]|"a")`)
	proptest.Check(t, func(t *rapid.T) {
		checkResponse(t, "{"+strings.Join(rapid.SliceOfN(member, 0, 3).Draw(t, "members"), ",")+"}")
	})
}

func FuzzResponse(f *testing.F) {
	f.Add(`{"user": "a", "account": "A", "publish": [], "subscribe": ["a"], "expires": 1}`)
	f.Fuzz(func(t *testing.T, text string) { checkResponse(t, text) })
}
