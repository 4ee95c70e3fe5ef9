package callout

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

func pair(t testing.TB, create func() (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
	t.Helper()
	key, err := create()
	if err != nil {
		t.Fatal(err)
	}
	public, err := key.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return key, public
}

// service answers requests as a test wants it to.
type service struct {
	t      testing.TB
	issuer nkeys.KeyPair
	// The test's part: what to change before user and response are signed, and the answer
	// afterwards.
	user     func(*jwt.AuthorizationRequestClaims, *jwt.UserClaims)
	response func(*jwt.AuthorizationResponseClaims)
	signer   nkeys.KeyPair // of the response, when not the issuer
	body     func([]byte) []byte
}

func (s *service) answer(_ context.Context, _ host.Server, r host.Request) ([]byte, error) {
	claims, err := jwt.DecodeAuthorizationRequestClaims(string(r.Body))
	if err != nil {
		return nil, err
	}
	user := jwt.NewUserClaims(claims.UserNkey)
	user.Audience = "APP"
	if s.user != nil {
		s.user(claims, user)
	}
	token, err := user.Encode(s.issuer)
	if err != nil {
		return nil, err
	}
	response := jwt.NewAuthorizationResponseClaims(claims.UserNkey)
	response.Audience, response.Jwt = claims.Server.ID, token
	if s.response != nil {
		s.response(response)
	}
	signer := s.issuer
	if s.signer != nil {
		signer = s.signer
	}
	answer, err := response.Encode(signer)
	body := []byte(answer)
	if s.body != nil {
		body = s.body(body)
	}
	return body, err
}

func settings(issuer string) string {
	return fmt.Sprintf(`{"issuer": %q, "account": "AUTH", "auth_users": ["service"], "allowed_accounts": ["APP"], "accounts": ["$G", "AUTH", "APP", "OTHER"]}`, issuer)
}

func TestConformance(t *testing.T) {
	issuer, public := pair(t, nkeys.CreateAccount)
	s := &service{t: t, issuer: issuer}
	s.user = func(asked *jwt.AuthorizationRequestClaims, user *jwt.UserClaims) {
		switch shown := asked.ConnectOptions; shown.Username {
		case "wrong":
			user.Audience = "NOWHERE"
		case "behind":
			user.ProxyRequired = true
		case "web":
			user.AllowedConnectionTypes = jwt.StringList{"WEBSOCKET"}
		case "odd":
			user.AllowedConnectionTypes = jwt.StringList{"PIGEON"}
		case "far":
			user.Src = jwt.CIDRList{"192.0.2.0/24"}
		case "never":
			user.Times = []jwt.TimeRange{{Start: "12:00:00", End: "12:00:00"}}
		}
	}
	earlier := func(in auth.Identity) *auth.Verdict { return &auth.Verdict{Outcome: auth.Accept, Identity: &in} }
	rejected := func(name string, reason auth.Reason, attempt auth.Attempt) authtest.Case {
		return authtest.Case{Name: name, Attempt: attempt, Outcome: auth.Reject, Reason: reason}
	}
	answered := func(name string, outcome auth.Outcome, attempt auth.Attempt) authtest.Case {
		return authtest.Case{Name: name, Attempt: attempt, Outcome: outcome}
	}
	runtimes.Auth(t, authtest.Suite{
		Driver: Driver{}, Settings: settings(public), Answer: s.answer,
		Invalid: map[string]string{
			"nothing":       `{}`,
			"no issuer":     `{"auth_users": ["a"], "accounts": ["A"]}`,
			"wrong issuer":  `{"issuer": "A", "auth_users": ["a"], "accounts": ["A"]}`,
			"no auth users": fmt.Sprintf(`{"issuer": %q, "accounts": ["A"]}`, public),
			"wrong xkey":    fmt.Sprintf(`{"issuer": %q, "auth_users": ["a"], "accounts": ["A"], "xkey": %q}`, public, public),
		},
		Cases: []authtest.Case{
			answered("nothing shown", auth.Accept, auth.Attempt{Type: auth.Standard}),
			answered("not known before", auth.Accept, auth.Attempt{User: "carol", Password: "carol-secret", Judged: new(auth.Verdict)}),
			answered("rejected before", auth.Accept, auth.Attempt{User: "carol", Judged: &auth.Verdict{Outcome: auth.Reject}}),
			answered("a token", auth.Accept, auth.Attempt{Token: "token-secret"}),
			answered("accepted into the default account", auth.Accept, auth.Attempt{User: "joe", Judged: earlier(auth.Identity{User: "joe", Key: "joe"})}),
			answered("accepted into a delegated account", auth.Accept, auth.Attempt{User: "joe", Judged: earlier(auth.Identity{User: "joe", Key: "joe", Account: "APP"})}),
			answered("accepted into another account", auth.NotMine, auth.Attempt{User: "joe", Judged: earlier(auth.Identity{User: "joe", Key: "joe", Account: "OTHER"})}),
			answered("leaf node in another account", auth.Accept, auth.Attempt{Type: auth.Leafnode, User: "joe", Judged: earlier(auth.Identity{User: "joe", Key: "joe", Account: "OTHER"})}),
			answered("the service itself", auth.NotMine, auth.Attempt{User: "service", Judged: earlier(auth.Identity{User: "service", Key: "service", Account: "AUTH"})}),
			rejected("outside the issued networks", auth.SourceNotAllowed, auth.Attempt{User: "far"}),
			rejected("the service with a wrong password", auth.BadCredentials, auth.Attempt{User: "service", Judged: &auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials}}),
			rejected("the service's name, unknown", auth.UnknownCredentials, auth.Attempt{User: "service", Judged: new(auth.Verdict)}),
			rejected("without the proxy that was required before", auth.ProxyRequired, auth.Attempt{User: "carol", Judged: &auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyRequired}}),
			rejected("without the proxy that the service requires", auth.ProxyRequired, auth.Attempt{User: "behind"}),
			rejected("an account that is not there", auth.BadCredentials, auth.Attempt{User: "wrong"}),
			rejected("another connection type", auth.ConnectionTypeNotAllowed, auth.Attempt{Type: auth.Standard, User: "web"}),
			rejected("no known connection type", auth.ConnectionTypeNotAllowed, auth.Attempt{Type: auth.Standard, User: "odd"}),
			rejected("outside of its times", auth.OutsideHours, auth.Attempt{User: "never"}),
		},
	})
}

// Every answer that is not what was asked for refuses the connection, says why in the
// log, and has the service's account told.
func TestAnswersThatDoNotCount(t *testing.T) {
	issuer, public := pair(t, nkeys.CreateAccount)
	stranger, strange := pair(t, nkeys.CreateAccount)
	_, otherUser := pair(t, nkeys.CreateUser)
	_, otherServer := pair(t, nkeys.CreateServer)
	issue := func(key nkeys.KeyPair, change func(*jwt.UserClaims)) func(*jwt.AuthorizationResponseClaims) {
		return func(r *jwt.AuthorizationResponseClaims) {
			user := jwt.NewUserClaims(r.Subject)
			user.Audience = "APP"
			change(user)
			token, err := user.Encode(key)
			if err != nil {
				t.Error(err)
			}
			r.Jwt = token
		}
	}
	same := func(*jwt.UserClaims) {}
	for _, test := range []struct {
		name string
		service
		says string
	}{
		{"empty", service{body: func([]byte) []byte { return nil }}, `Auth callout violation: "no reason supplied" on account "AUTH"`},
		{"garbage", service{body: func([]byte) []byte { return []byte("no JWT") }}, "Expected 3 chunks"},
		{"truncated", service{body: func(b []byte) []byte { return b[:len(b)-10] }}, "Claim failed V2 signature verification"},
		{"changed", service{body: func(b []byte) []byte { b[len(b)-20] ^= 1; return b }}, ""},
		{"too big", service{body: func([]byte) []byte { return []byte(strings.Repeat("a", 2<<20)) }}, "Token size"},
		{"no answer within", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt = "" }}, "Authorization response had validation errors: Error or Jwt is required"},
		{"for another user", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Subject = otherUser }}, "Auth callout violation: auth callout response is not for expected user"},
		{"for another server", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Audience = otherServer }}, "Auth callout violation: auth callout response is not for server"},
		{"expired", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Expires = time.Now().Add(-time.Hour).Unix() }}, "Authorization response had validation errors: claim is expired"},
		{"signed by another account", service{signer: stranger}, "Auth callout signing key is unknown"},
		{"an error", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt, r.Error = "", "go away" }}, "Auth callout service returned an error: go away"},
		{"a user that cannot be read", service{response: func(r *jwt.AuthorizationResponseClaims) { r.Jwt = "a.b.c" }}, ""},
		{"a user that has expired", service{response: issue(issuer, func(u *jwt.UserClaims) { u.Expires = time.Now().Add(-time.Hour).Unix() })}, "Error validating user JWT: claim is expired"},
		{"another user", service{response: issue(issuer, func(u *jwt.UserClaims) { u.Subject = otherUser })}, `Expected authorized user of "`},
		{"a user of another account", service{response: issue(stranger, same)}, fmt.Sprintf(`Wrong issuer for auth callout response on account "AUTH", expected %q got %q`, public, strange)},
		{"a user in somebody's name", service{response: issue(issuer, func(u *jwt.UserClaims) { u.IssuerAccount = strange })}, `Error non operator mode account "AUTH": attempted to use issuer_account`},
		{"no account", service{response: issue(issuer, func(u *jwt.UserClaims) { u.Audience = "" })}, `No valid account "" for auth callout response on account "AUTH": account missing`},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := test.service
			s.issuer = issuer
			a, h := authtest.Open(t, Driver{}, settings(public))
			h.AnswerWith(s.answer)
			verdict, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"})
			if err != nil || verdict.Outcome != auth.Reject || verdict.Account != "AUTH" || verdict.Identity != nil {
				t.Fatalf("%+v %v", verdict, err)
			}
			if !strings.HasPrefix(verdict.Detail, test.says) || !strings.Contains(h.Logged(), "level=WARN") {
				t.Errorf("says %q, want %q; logged %s", verdict.Detail, test.says, h.Logged())
			}
		})
	}
}

// Without an answer nobody is let in, and nothing is said about why.
func TestNoAnswer(t *testing.T) {
	_, public := pair(t, nkeys.CreateAccount)
	down := errors.New("down")
	for _, test := range []struct {
		name  string
		grant conformance.Answer
		err   error
	}{
		{"not granted", nil, host.ErrNotGranted},
		{"down", func(context.Context, host.Server, host.Request) ([]byte, error) { return nil, down }, down},
	} {
		t.Run(test.name, func(t *testing.T) {
			a, h := authtest.Open(t, Driver{}, settings(public))
			if test.grant != nil {
				h.AnswerWith(test.grant)
			}
			if verdict, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"}); !errors.Is(err, test.err) || verdict.Outcome == auth.Accept {
				t.Errorf("%v %v", verdict, err)
			}
		})
	}
	a, h := authtest.Open(t, Driver{}, settings(public))
	h.AnswerWith(func(context.Context, host.Server, host.Request) ([]byte, error) { return nil, host.ErrNoAccount })
	verdict, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"})
	if want := `No valid account "AUTH" for auth callout request: account missing`; err != nil || verdict.Outcome != auth.Reject || verdict.Detail != want {
		t.Errorf("%+v %v, want %s", verdict, err, want)
	}
}

// With a curve key, requests are sealed for the service; the answer may be sealed or
// not, and one that was sealed by somebody else does not count.
func TestSealed(t *testing.T) {
	issuer, public := pair(t, nkeys.CreateAccount)
	curve, xkey := pair(t, nkeys.CreateCurveKeys)
	other, _ := pair(t, nkeys.CreateCurveKeys)
	sealing := strings.Replace(settings(public), `"account"`, fmt.Sprintf(`"xkey": %q, "account"`, xkey), 1)
	for _, test := range []struct {
		name string
		seal nkeys.KeyPair // nil: the answer is in the open
		want auth.Outcome
	}{{"sealed", curve, auth.Accept}, {"open", nil, auth.Accept}, {"sealed by another", other, auth.Reject}} {
		t.Run(test.name, func(t *testing.T) {
			s := &service{t: t, issuer: issuer}
			a, h := authtest.Open(t, Driver{}, sealing)
			h.AnswerWith(func(ctx context.Context, server host.Server, r host.Request) ([]byte, error) {
				if got := r.Header["Nats-Server-Xkey"]; got != server.XKey {
					t.Errorf("the header names %q, the server has %q", got, server.XKey)
				}
				var err error
				if r.Body, err = curve.Open(r.Body, server.XKey); err != nil {
					return nil, err
				}
				answer, err := s.answer(ctx, server, r)
				if err != nil || test.seal == nil {
					return answer, err
				}
				return test.seal.Seal(answer, server.XKey)
			})
			verdict, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"})
			if err != nil || verdict.Outcome != test.want {
				t.Errorf("%+v %v", verdict, err)
			}
			if test.want == auth.Reject && !strings.HasPrefix(verdict.Detail, `Error decrypting auth callout response on account "AUTH": `) {
				t.Errorf("says %q", verdict.Detail)
			}
		})
	}
}

// Somebody judged again stays the user that the service has made of them.
func TestJudgedAgain(t *testing.T) {
	issuer, public := pair(t, nkeys.CreateAccount)
	s := &service{t: t, issuer: issuer}
	a, h := authtest.Open(t, Driver{}, settings(public))
	h.AnswerWith(s.answer)
	first, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"})
	if err != nil || first.Identity == nil {
		t.Fatal(first, err)
	}
	again, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol", Before: first.Identity})
	if err != nil || again.Identity == nil || again.Identity.Key != first.Identity.Key {
		t.Errorf("was %+v, is %+v %v", first.Identity, again.Identity, err)
	}
	next, err := a.Authenticate(context.Background(), &auth.Attempt{User: "carol"})
	if err != nil || next.Identity == nil || next.Identity.Key == first.Identity.Key {
		t.Errorf("two connections are %+v and %+v %v", first.Identity, next.Identity, err)
	}
}
