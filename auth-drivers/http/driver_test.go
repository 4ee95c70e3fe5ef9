package http

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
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

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/identities"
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

const allow = `{"result": "allow"}`

// allowing adds a result to a JSON object.
func allowing(object string) string {
	if object == "{}" {
		return allow
	}
	return strings.Replace(object, "{", `{"result":"allow",`, 1)
}

func answer(status int, body string) auth.Attempt {
	return auth.Attempt{User: strconv.Itoa(status), Password: "the-password", Name: body}
}

func TestAServiceCanSetEveryFieldOfAnIdentity(t *testing.T) {
	t.Parallel()
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		var posted credentials
		_ = json.NewDecoder(r.Body).Decode(&posted) // an empty response fails the test
		fmt.Fprint(w, posted.Client)
	})
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q}`, url))
	identities.CheckBackend(t, func(object string) (auth.Verdict, error) {
		attempt := auth.Attempt{User: identities.User, Password: "the-password", Name: allowing(object)}
		return a.Authenticate(t.Context(), &attempt)
	})
}

// TestConformance is not parallel, because the suite counts goroutines.
func TestConformance(t *testing.T) {
	none := auth.Subjects{Allow: []string{}}
	cases := []authtest.Case{
		{Name: "no restrictions", Attempt: answer(200, "\ufeff"+allow+"\r\n"), Outcome: auth.Accept,
			Identity: &auth.Identity{User: "200", Key: "200"}},
		{Name: "empty lists", Attempt: answer(200, allowing(`{"publish": [], "subscribe": []}`)),
			Outcome: auth.Accept, Identity: &auth.Identity{
				User: "200", Key: "200", Permissions: &auth.Permissions{Publish: none, Subscribe: none},
			}},
		{Name: "token", Outcome: auth.Accept, Attempt: auth.Attempt{
			Token: "200", Name: `{"user": "ann", "account": "SHOP", "subscribe": ["a.> q"], "expires": 4102444800.5}`,
		}, Identity: &auth.Identity{
			User: "ann", Key: "ann", Renamed: true, Account: "SHOP", Expires: time.Unix(4102444800, 0),
			Permissions: &auth.Permissions{Subscribe: auth.Subjects{Allow: []string{"a.> q"}}},
		}},
		{Name: "token without a name", Attempt: auth.Attempt{Token: "200", Name: allow}, Outcome: auth.Reject},
		{Name: "a rejection that quotes the password", Outcome: auth.Reject,
			Attempt: answer(200, `{"user": "a", "the-password": 1}`)},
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

func TestUnclearResponsesAreErrorsAndMalformedRightsReject(t *testing.T) {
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
		`{"publish": []`:               "not a JSON object",
		`{}` + strings.Repeat(" ", 99): "exceeds max_response",
		`{"error": "no such user"}`:    `unknown member "error"`,
		`{"result": "error"}`:          "result must be",
	} {
		expect(answer(200, body), want)
	}
	for body, want := range map[string]string{
		`{"publish": [` + strings.Repeat(`"a",`, 30): "exceeds max_response",
		`{"result": "allow", "result": "deny"}`:      "twice",
		`{"publish": {}}`:                            "publish must be a JSON list",
		`{"publish": {"deny": null}}`:                "publish.deny must be",
		`{"publish": {"deny": "[\"a\"]"}}`:           "publish.deny must be",
		`{"publish": {"Deny": ["a"]}}`:               `unknown member "Deny"`,
		`{"allow_responses": null}`:                  "allow_responses must be",
		`{"allow_responses": {"max": 1.5}}`:          "must be an integer",
		`{"allow_responses": {"expires": 5}}`:        "must be a duration",
		`{"publish": [], "Publish": [">"]}`:          `unknown member "Publish"`,
		`{"publish": [], "publish": [">"]}`:          "twice",
		`{"user": "a", "\u0075ser": "root"}`:         "twice",
		`{"publish": null}`:                          "publish must be a JSON list",
		`{"subscribe": ""}`:                          "subscribe must be a JSON list",
		`{"subscribe": "[\"a\"]"}`:                   "subscribe must be a JSON list",
		`{"subscribe": "{\"deny\":\"a\"}"}`:          "subscribe must be a JSON list",
		`{"publish": {"deny": ["a.{{name()}}"]}}`:    "unknown placeholder",
		`{"subscribe": ["a.{{user}}"]}`:              "unknown placeholder",
		`{"publish": [null]}`:                        "not a valid subject",
		`{"publish": ["a b"]}`:                       "not a valid subject",
		`{"account": null}`:                          "account is empty or null",
		`{"account": ""}`:                            "account is empty or null",
		`{"user": null}`:                             "user is empty or null",
		`{"user": ""}`:                               "user is empty or null",
		`{"user": "a\r\nb"}`:                         "control character",
		`{"expires": null}`:                          "seconds since 1970",
		`{"expires": 0}`:                             "seconds since 1970",
		`{"user": 1}`:                                "user must be a string",
		`{"expires": 1767225600000}`:                 "seconds since 1970",
		`{"expires": "2026-01-01"}`:                  "seconds since 1970",
	} {
		verdict, err := a.Authenticate(t.Context(), new(answer(200, allowing(body))))
		if err != nil || verdict.Outcome != auth.Reject || !strings.Contains(verdict.Detail, want) {
			t.Errorf("%s: got %+v, %v; want a rejection with %q", body, verdict, err, want)
		}
	}
}

// says returns the outcome of an attempt, with the user that is accepted.
func says(t *testing.T, a auth.Authenticator, attempt auth.Attempt) string {
	verdict, err := a.Authenticate(t.Context(), &attempt)
	switch {
	case err != nil:
		return "outage"
	case verdict.Identity != nil:
		return "accept " + verdict.Identity.User
	}
	return verdict.Outcome.String()
}

func TestWithRequireResultOnlyAResultDecides(t *testing.T) {
	t.Parallel()
	url := serve(t, echo)
	lenient, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q}`, url))
	strict, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "require_result": true}`, url))
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{200, `{"result": "allow"}`, "accept 200, accept 200"},
		{200, `{"reason": "blocked", "result": "deny"}`, "reject, reject"},
		{200, `{"result": "ignore", "user": null}`, "not mine, not mine"},
		{200, `{"result": "allow", "publish": null}`, "reject, reject"},
		{200, `{"result": null}`, "outage, outage"},
		{200, `<html>`, "outage, outage"},
		{200, `{}`, "outage, outage"},
		{200, `{"account": "A", "publish": []}`, "outage, outage"},
		{200, `{"user": "ann"}`, "accept ann, outage"},
		{401, `{"result": "deny"}`, "reject, outage"},
		{403, ``, "reject, outage"},
		{404, ``, "not mine, outage"},
	} {
		attempt := answer(c.status, c.body)
		if got := says(t, lenient, attempt) + ", " + says(t, strict, attempt); got != c.want {
			t.Errorf("%d %s: got %s, want %s", c.status, c.body, got, c.want)
		}
	}
}

func TestATokenDoesNotVouchForTheNameBesideIt(t *testing.T) {
	t.Parallel()
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		var posted credentials
		_ = json.NewDecoder(r.Body).Decode(&posted) // is refused otherwise
		if posted.Token != "valid" && posted.Password != "of-"+posted.User {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, allow)
	})
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q}`, url))
	for _, c := range []struct{ password, token, want string }{
		{"", "valid", "accept [REDACTED]"},
		{"guess", "valid", "accept [REDACTED]"},
		{"valid", "valid", "accept [REDACTED]"}, // MQTT's password is also its token
		{"of-boss", "of-boss", "accept boss"},
		{"of-boss", "", "accept boss"},
	} {
		if got := says(t, a, auth.Attempt{User: "boss", Password: c.password, Token: c.token}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestThrottlingIsReportedWithItsPause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status           int
		retryAfter, want string
	}{
		{429, "", "0s true"}, {429, "7", "7s true"}, {429, "-1", "0s true"}, {503, "7", "7s true"},
		{503, "Mon, 01 Jan 2024 00:01:00 GMT", "1m0s true"}, {503, "", "0s false"}, {500, "7", "0s false"},
	} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", "Mon, 01 Jan 2024 00:00:00 GMT")
			w.Header().Set("Retry-After", c.retryAfter)
			w.WriteHeader(c.status)
		})
		a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q}`, url))
		_, err := a.Authenticate(t.Context(), &auth.Attempt{User: "ann"})
		if got := fmt.Sprint(outage.RetryAfter(err)); err == nil || got != c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestTheRequestHasTheCertificateTheClientIDAndTheRecheckHeader(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Header.Get("Trellis-Recheck") + string(body)
		fmt.Fprint(w, `{"result": "allow", "user": "door"}`)
	})
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "require_result": true}`, url))
	chain := []*x509.Certificate{{Subject: pkix.Name{CommonName: "door"}, DNSNames: []string{"door.test"}}}
	const want = `{"client":"d1","client_id":"d1",` +
		`"certificate":{"subject":"CN=door","common_name":"door","dns":["door.test"],"emails":[],"uris":[]}}`
	for header, recheck := range map[string]bool{"": false, "true": true} {
		attempt := auth.Attempt{Type: auth.MQTT, Name: "d1", TLS: &auth.TLSState{PeerCertificates: chain}}
		attempt.Recheck = recheck
		if got := says(t, a, attempt); got != "accept door" {
			t.Fatal(got)
		}
		if got := <-requests; got != header+want {
			t.Errorf("got %s", got)
		}
	}
}

func TestTheRequestHasTheCredentialsAndTheSecret(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Header.Get("Authorization") + " " + r.Header.Get("Content-Type") + " " + string(body)
		fmt.Fprint(w, allow)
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
		_, err := a.Authenticate(t.Context(), new(answer(200, allow)))
		if works != (err == nil) || strings.Contains(fmt.Sprint(err), "url-secret") {
			t.Errorf("with %s: %v", settings, err)
		}
	}
}

// checkResponse expects the lists of an accepted response to be those that encoding/json finds.
func checkResponse(t rapid.TB, text string) {
	d, _ := (&authenticator{maxResponse: largestMaxResponse}).readBody(strings.NewReader(text))
	if d.outcome != auth.Accept {
		return
	}
	var want struct{ Publish, Subscribe any }
	err := json.Unmarshal([]byte(strings.TrimPrefix(text, "\ufeff")), &want)
	if err != nil || !reflect.DeepEqual(d.record.Publish, subjectsOf(want.Publish)) ||
		!reflect.DeepEqual(d.record.Subscribe, subjectsOf(want.Subscribe)) {
		t.Errorf("%s: got %#v, want %#v, %v", text, d.record, want, err)
	}
}

func subjectsOf(decoded any) (s auth.Subjects) {
	switch value := decoded.(type) {
	case map[string]any:
		return auth.Subjects{Allow: subjectsOf(value["allow"]).Allow, Deny: subjectsOf(value["deny"]).Allow}
	case string:
		s.Allow = []string{value}
	case []any:
		s.Allow = make([]string, len(value))
		for i := range value {
			s.Allow[i], _ = value[i].(string)
		}
	}
	return s
}

func TestAcceptedResponsesHaveOneMeaning(t *testing.T) {
	t.Parallel()
	member := rapid.StringMatching(
		`"(publish|Publish|subscribe|user)":(null|\[\]|\["[ab>]"\]|"a"|\{"(allow|deny|Deny)":(null|"a"|\["b"\])\})`)
	proptest.Check(t, func(t *rapid.T) {
		checkResponse(t, "{"+strings.Join(rapid.SliceOfN(member, 0, 3).Draw(t, "members"), ",")+"}")
	})
}

func FuzzResponse(f *testing.F) {
	f.Add(`{"user": "a", "account": "A", "publish": [], "subscribe": ["a"], "expires": 1}`)
	f.Add(`{"result": "allow", "publish": {"deny": "a"}, "allow_responses": {"max": 1, "expires": "1s"}}`)
	f.Add(`{"user": "a", "streams": {"S/{{user()}}": "consume"}, "kv": {"*": "read"}, "objects": {}}`)
	f.Fuzz(func(t *testing.T, text string) { checkResponse(t, text) })
}
