package jwt

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/host"
)

// verdict returns what the realm's current claims make of an attempt.
func (r *realm) verdict(t *testing.T, attempt auth.Attempt) auth.Verdict {
	t.Helper()
	a, _ := authtest.Open(t, Driver{}, r.settings())
	verdict, err := a.Authenticate(t.Context(), &attempt)
	if err != nil {
		t.Fatal(err)
	}
	return verdict
}

func TestSignatureOfAnEmptyNonceProvesNothing(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	r.nonce = nil
	if verdict := r.verdict(t, r.shown(r.userJWT(r.account))); verdict.Outcome != auth.Reject {
		t.Errorf("got %+v", verdict)
	}
}

func TestSentinelMustBeABearerTokenOrScoped(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	for text, want := range map[string]error{
		r.userJWT(r.account, func(u *jwt.UserClaims) { u.BearerToken = true }): nil,

		r.userJWT(r.job, scoped):     nil,
		r.userJWT(r.account, scoped): errSentinelNotBearer,
		r.userJWT(r.plain):           errSentinelNotBearer,
		"junk":                       errSentinelUnreadable,
	} {
		if err := CheckSentinel(text); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}

// changesOfTheAccount end a connection whose user the scoped key has signed.
var changesOfTheAccount = map[auth.Reason][]func(r *realm, user string){
	auth.Revoked:        {func(r *realm, user string) { r.claims.RevokeAt(user, time.Now().Add(time.Hour)) }},
	auth.AccountExpired: {func(r *realm, _ string) { r.claims.Expires = 1 }},
	auth.TermsChanged: {
		func(r *realm, _ string) { r.claims.SigningKeys.Remove(r.job.public) },
		func(r *realm, _ string) {
			r.claims.SigningKeys[r.job.public].(*jwt.UserScope).Template.Pub.Deny.Add("x")
		},
	},
}

// calloutVerdict logs in through a service that issues a user with the scoped key.
func (r *realm) calloutVerdict(t *testing.T, attempt auth.Attempt, responder key) auth.Verdict {
	a, h := authtest.Open(t, Driver{}, r.settings())
	h.AnswerWith(func(_ context.Context, server host.Server, q host.Request) ([]byte, error) {
		request, err := jwt.DecodeAuthorizationRequestClaims(string(q.Body))
		if err != nil {
			return nil, err
		}
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience = server.ID
		response.Jwt = r.userJWT(r.job, scoped, func(u *jwt.UserClaims) { u.Subject = request.UserNkey })
		return []byte(encoded(t, response, responder)), nil
	})
	verdict, err := a.Authenticate(t.Context(), &attempt)
	if err != nil {
		t.Fatal(err)
	}
	return verdict
}

func TestConnectionStaysUntilItsAccountWithdrawsItsTerms(t *testing.T) {
	t.Parallel()
	for _, callout := range []bool{false, true} {
		for want, changes := range changesOfTheAccount {
			for _, change := range changes {
				r := newRealm(t)
				attempt := r.shown(r.userJWT(r.job, scoped))
				if callout {
					r.claims.Authorization.AuthUsers.Add(newKey(t, nkeys.CreateUser).public)
					forged := r.calloutVerdict(t, attempt, newKey(t, nkeys.CreateAccount))
					if forged.Outcome != auth.Reject {
						t.Fatalf("a stranger's response gives %+v", forged)
					}
				}
				attempt.Before = r.calloutVerdict(t, attempt, r.account).Identity
				kept := r.verdict(t, attempt).Identity
				if kept == nil || !slices.Contains(kept.Permissions.Publish.Allow, "job.bob.a") {
					t.Fatalf("callout %v: the identity is %+v", callout, kept)
				}
				change(r, kept.Key)
				if got := r.verdict(t, attempt); got.Outcome != auth.Reject || got.Reason != want {
					t.Errorf("callout %v: got %+v, want %v", callout, got, want)
				}
			}
		}
	}
}

func TestTemplateNeverGrantsMoreThanWasWritten(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	for _, test := range []struct{ allow, deny, want string }{
		{"{{subject()}}.{{Account-Subject()}}", "x", fmt.Sprintf("{[%s.%s] [x]}", r.user.public, r.account.public)},
		{"{{tag(team)}}.{{tag(team)}}", "{{ name() }}", "{[a.a a.a b.b b.b] [bob]}"},
		{"{{tag(missing)}}", "x", "[x >]"},
		{"{{TAG(team)}}", "x", "[x >]"},
		{"x", "{{tag(missing)}}", ""},
		{"{{unknown()}}", "x", ""},
		{"{{name(x)}}", "x", ""},
		{"{{name(}}", "x", ""},
	} {
		template := &r.claims.SigningKeys[r.job.public].(*jwt.UserScope).Template
		template.Pub = jwt.Permission{Allow: []string{test.allow}, Deny: []string{test.deny}}
		id := r.verdict(t, r.shown(r.userJWT(r.job, scoped))).Identity
		if (id == nil) != (test.want == "") {
			t.Errorf("%+v gives %+v", test, id)
		}
		if id == nil {
			continue
		}
		if got := id.Permissions.Publish; !strings.Contains(fmt.Sprintf("{%v %v}", got.Allow, got.Deny), test.want) {
			t.Errorf("%+v gives %v", test, got)
		}
	}
}

func TestStrictOperatorAdmitsOnlyWhatSigningKeysHaveSigned(t *testing.T) {
	t.Parallel()
	r, signing := newRealm(t), newKey(t, nkeys.CreateOperator)
	operator := jwt.NewOperatorClaims(r.operator.public)
	operator.StrictSigningKeyUsage = true
	operator.SigningKeys.Add(signing.public)
	operator.SystemAccount = r.account.public // which the pins must not exclude
	for _, accountBy := range []key{signing, r.operator} {
		a, _ := authtest.Open(t, Driver{},
			fmt.Sprintf(`{"operator": [%q], "preload": {%q: %q}, "pinned_accounts": [%q]}`,
				encoded(t, operator, r.operator), r.account.public, encoded(t, r.claims, accountBy), r.job.public))
		for _, userBy := range []key{r.plain, r.account} {
			want := accountBy.public == signing.public && userBy.public == r.plain.public
			verdict, err := a.Authenticate(t.Context(), new(r.shown(r.userJWT(userBy))))
			if err != nil || (verdict.Outcome == auth.Accept) != want {
				t.Errorf("got %+v and %v, want acceptance: %v", verdict, err, want)
			}
		}
	}
}

func TestAccountHasTheLimitsExportsAndImportsOfItsJWT(t *testing.T) {
	t.Parallel()
	r, exporter := newRealm(t), newKey(t, nkeys.CreateAccount)
	activation := jwt.NewActivationClaims(r.account.public)
	activation.ImportSubject = "work"
	activation.ImportType = jwt.Service
	r.claims.Imports.Add(
		&jwt.Import{Account: exporter.public, Type: jwt.Service, Subject: "work",
			Token: encoded(t, activation, exporter)})
	r.claims.Exports.Add(&jwt.Export{
		Subject: "help", Type: jwt.Service, TokenReq: true, ResponseType: jwt.ResponseTypeStream,
		Revocations: jwt.RevocationList{exporter.public: 7},
	})
	r.claims.Limits.Conn = 5
	r.claims.Limits.Subs = -2
	r.claims.Limits.DiskStorage = 100
	r.claims.Trace = &jwt.MsgTrace{Destination: "traces", Sampling: 50}
	driver, _ := authtest.Open(t, Driver{}, r.settings())
	a, err := driver.Resolve(t.Context(), r.account.public)
	if err != nil {
		t.Fatal(err)
	}
	signers := slices.Sorted(slices.Values([]string{r.account.public, r.plain.public, r.job.public}))
	export, token := a.Exports[0], a.Imports[0].Activation
	for _, pair := range [][2]any{
		{a.Limits, auth.AccountLimits{MaxConnections: 5, MaxPayload: -1, MaxLeafnodes: -1}},
		{[]any{len(a.Streams), a.Streams[0].MaxStorage, a.Trace.Sampling}, []any{1, int64(100), 50}},
		{[]any{export.Service, export.Private, export.Response}, []any{true, true, auth.StreamResponse}},
		{slices.Sorted(slices.Values(export.Signers)), signers},
		{export.Revoked[exporter.public], time.Unix(7, 0)},
		{[]string{token.Signer, token.Subject, a.Imports[0].Subject}, []string{exporter.public, "work", "work"}},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("got %+v, want %+v", pair[0], pair[1])
		}
	}
}
