package jwt

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

// issuedAt returns a JWT with an issue time, which the library would take from the clock.
func issuedAt(t *testing.T, claims jwt.Claims, by key, seconds int64) []byte {
	head, _, _ := strings.Cut(encoded(t, claims, by), ".")
	claims.Claims().IssuedAt = seconds
	payload, err := json.Marshal(claims)
	signed := head + "." + base64.RawURLEncoding.EncodeToString(payload)
	signature, signErr := by.Sign([]byte(signed))
	if err != nil || signErr != nil {
		t.Fatal(err, signErr)
	}
	return []byte(signed + "." + base64.RawURLEncoding.EncodeToString(signature))
}

// version returns a JWT of an account whose name is its issue time.
func version(t *testing.T, account string, by key, seconds int64) []byte {
	claims := jwt.NewAccountClaims(account)
	claims.Name = fmt.Sprint(seconds)
	return issuedAt(t, claims, by, seconds)
}

func deletionRequest(t *testing.T, by key, seconds int64, accounts ...any) []byte {
	claims := jwt.NewGenericClaims(by.public)
	claims.Data["accounts"] = accounts
	return issuedAt(t, claims, by, seconds)
}

func (r *realm) withResolver(t *testing.T, resolver, more string) auth.Authenticator {
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"operator": [%q], "resolver": {%s}%s}`,
		r.operatorJWT(), resolver, more))
	return a
}

func listed(t *testing.T, a auth.Authenticator) (accounts []string) {
	kept, err := a.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kept {
		accounts = append(accounts, k.Account)
	}
	return accounts
}

// fate is the issue times of an account's JWT and of its latest deletion, or 0.
type fate struct{ issued, deleted int64 }

func TestDirectoryKeepsTheLatestJWTOrDeletionInAnyOrderAndAcrossRestarts(t *testing.T) {
	t.Parallel()
	r, stranger := newRealm(t), newKey(t, nkeys.CreateOperator)
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 0))
		resolver := fmt.Sprintf(`"type": "full", "dir": %q, "allow_delete": true, "hard_delete": %v`,
			t.TempDir(), seed%2 == 0)
		a := r.withResolver(t, resolver, "")
		accounts := []string{r.account.public, r.plain.public}
		fates := map[string]*fate{accounts[0]: {}, accounts[1]: {}}
		for step := range int64(50) {
			account, at := accounts[random.IntN(2)], 1+step/4+random.Int64N(4)
			f, by := fates[account], []auth.Origin{auth.Pushed, auth.Copied}[random.IntN(2)]
			var err error
			refused := false
			switch n := random.IntN(10); {
			case n == 0:
				a = r.withResolver(t, resolver, "")
			case n == 1 && *f != fate{}:
				_, err = a.Save(t.Context(), "", version(t, account, stranger, at), by)
				refused = true
			case n < 4:
				request := deletionRequest(t, r.operator, at, account)
				if by == auth.Pushed {
					_, err = a.Delete(t.Context(), request)
				} else {
					_, err = a.Save(t.Context(), auth.DeletionPrefix+account, request, by)
				}
				refused = at < f.issued && by == auth.Pushed
				if at >= f.issued {
					*f = fate{deleted: max(f.deleted, at)}
				}
			default:
				var saved auth.Saved
				saved, err = a.Save(t.Context(), account, version(t, account, r.operator, at), by)
				isOutdated := at < f.issued || at <= f.deleted
				if at != f.issued && saved.Changed == isOutdated { // JWTs of the same second may or may not differ
					t.Fatalf("seed %d, step %d: %+v for time %d and %+v", seed, step, saved, at, f)
				}
				refused = isOutdated && by == auth.Pushed
				if !isOutdated {
					f.issued = at
				}
			}
			if (err != nil) != refused {
				t.Fatalf("seed %d, step %d: the error is %v for time %d and %+v", seed, step, err, at, f)
			}
			expectFates(t, a, fates)
		}
	}
}

func expectFates(t *testing.T, a auth.Authenticator, fates map[string]*fate) {
	t.Helper()
	var want []string
	for account, f := range fates {
		resolved, err := a.Resolve(t.Context(), account)
		if (err == nil) != (f.issued > 0) || err == nil && resolved.Label != fmt.Sprint(f.issued) {
			t.Fatalf("resolved %+v and %v, want %+v", resolved, err, f)
		}
		if f.issued > 0 {
			want = append(want, account)
		} else if f.deleted > 0 {
			want = append(want, auth.DeletionPrefix+account)
		}
	}
	slices.Sort(want)
	if got := listed(t, a); !slices.Equal(got, want) {
		t.Fatalf("listed %q, want %q", got, want)
	}
	for _, name := range want {
		if text, err := a.Document(t.Context(), name); err != nil || len(text) == 0 {
			t.Fatalf("the document of %s is %q, %v", name, text, err)
		}
	}
}

func TestOnlyTheOperatorDeletesAndNeverTheSystemAccount(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	full := fmt.Sprintf(`"type": "full", "dir": %q`, t.TempDir())
	a := r.withResolver(t, full+`, "allow_delete": true`, fmt.Sprintf(`, "system_account": %q`, r.plain.public))
	forAnother := jwt.NewGenericClaims(r.account.public)
	for want, request := range map[error][]byte{
		errNotTrusted:    deletionRequest(t, newKey(t, nkeys.CreateOperator), 1, r.account.public),
		errDeletesSys:    deletionRequest(t, r.operator, 1, r.account.public, r.plain.public),
		errMalformed:     deletionRequest(t, r.operator, 1, r.account.public, "../other"),
		errNotSelfSigned: issuedAt(t, forAnother, r.operator, 1),
	} {
		if _, err := a.Delete(t.Context(), request); !errors.Is(err, want) || len(listed(t, a)) > 0 {
			t.Errorf("got %v and the list %q, want %v", err, listed(t, a), want)
		}
	}
	request := deletionRequest(t, r.operator, 1, r.account.public)
	if _, err := r.withResolver(t, full, "").Delete(t.Context(), request); !errors.Is(err, errNoDelete) {
		t.Errorf("without allow_delete: %v", err)
	}
	done, err := a.Delete(t.Context(), request)
	if err != nil || done.By != r.operator.public || !slices.Equal(done.Accounts, []string{r.account.public}) {
		t.Errorf("got %+v and %v", done, err)
	}
}

func TestFullDirectoryRefusesAJWTAndAFullCacheEvictsTheLeastRecentlyUsed(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	first, second, third := r.account.public, r.plain.public, r.job.public
	for kind, want := range map[string][]string{"full": {first, second}, "cache": {first, third}} {
		a, h := authtest.Open(t, Driver{}, fmt.Sprintf(
			`{"operator": [%q], "resolver": {"type": %q, "dir": %q, "limit": 2}}`, r.operatorJWT(), kind, t.TempDir()))
		for i, account := range []string{first, second, third} {
			h.SetNow(time.Unix(int64(1000+2*i), 0))
			_, err := a.Save(t.Context(), "", version(t, account, r.operator, 1), auth.Copied)
			if errors.Is(err, errFull) != !slices.Contains(append(want, second), account) {
				t.Errorf("%s: JWT %d: %v", kind, i, err)
			}
			h.SetNow(time.Unix(int64(1001+2*i), 0))
			_, _ = a.Document(t.Context(), first)
		}
		if got := listed(t, a); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("%s: listed %q, want %q", kind, got, want)
		}
	}
}

func TestAccountInUseFollowsWhatItsDirectoryHasStored(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	expired := func(c *jwt.AccountClaims) { c.Expires = 3 }
	early := func(c *jwt.AccountClaims) { c.NotBefore = time.Now().Add(time.Hour).Unix() }
	invalid := func(c *jwt.AccountClaims) { c.DefaultPermissions.Pub.Deny.Add("a.{{account-hash()}}") }
	for name, c := range map[string]struct {
		change    func(*jwt.AccountClaims)
		by        auth.Origin
		isRefused bool
	}{
		"expired push": {expired, auth.Pushed, false}, "expired copy": {expired, auth.Copied, false},
		"early push": {early, auth.Pushed, true}, "early copy": {early, auth.Copied, true},
		"invalid push": {invalid, auth.Pushed, true},
	} {
		resolver, account := fmt.Sprintf(`"type": "full", "dir": %q`, t.TempDir()), r.account.public
		a := r.withResolver(t, resolver, "")
		_, err := a.Save(t.Context(), "", version(t, account, r.operator, 1), auth.Pushed)
		_, resolveErr := a.Resolve(t.Context(), account)
		if err != nil || resolveErr != nil {
			t.Fatal(err, resolveErr)
		}
		claims := jwt.NewAccountClaims(account)
		c.change(claims)
		_, err = a.Save(t.Context(), "", issuedAt(t, claims, r.operator, 2), c.by)
		_, running := a.Resolve(t.Context(), account)
		_, restarted := r.withResolver(t, resolver, "").Resolve(t.Context(), account)
		if (err != nil) != c.isRefused || (running == nil) != c.isRefused || (restarted == nil) != c.isRefused {
			t.Errorf("%s: Save returns %v, Resolve %v, and after a restart %v", name, err, running, restarted)
		}
	}
}

func TestInvalidJWTOfAnotherServerOnlyRevokesUsers(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	a, account := r.withResolver(t, fmt.Sprintf(`"type": "full", "dir": %q`, t.TempDir()), ""), r.account.public
	_, err := a.Save(t.Context(), "", version(t, account, r.operator, 1), auth.Pushed)
	_, resolveErr := a.Resolve(t.Context(), account)
	if err != nil || resolveErr != nil {
		t.Fatal(err, resolveErr)
	}
	claims := jwt.NewAccountClaims(account)
	claims.DefaultPermissions.Pub.Deny.Add("a.{{account-hash()}}")
	claims.RevokeAt(r.user.public, time.Now().Add(time.Hour))
	if saved, err := a.Save(t.Context(), "", issuedAt(t, claims, r.operator, 2), auth.Copied); !saved.Changed {
		t.Fatal(saved, err)
	}
	if resolved, err := a.Resolve(t.Context(), account); err != nil || resolved.Label != "1" {
		t.Errorf("the account is %+v, %v", resolved, err)
	}
	r.expectRevoked(t, a.(*authenticator))
}

func TestCacheKeepsAnEvictedAccountThroughAReloadUntilItIsDeleted(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	settings, err := conformance.Settings(t, table, fmt.Sprintf(
		`{"operator": [%q], "resolver": {"type": "cache", "dir": %q, "limit": 1}}`, r.operatorJWT(), t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	notes := auth.WithNotes(t.Context(), new(sync.Map))
	reload := func() auth.Authenticator {
		a, err := Driver{}.Open(notes, settings, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	a, evicted := reload(), r.account.public
	for _, account := range []string{evicted, r.plain.public} {
		_, err := a.Save(t.Context(), "", version(t, account, r.operator, 1), auth.Copied)
		_, resolveErr := a.Resolve(t.Context(), account)
		if err != nil || resolveErr != nil {
			t.Fatal(err, resolveErr)
		}
	}
	a = reload()
	if _, err := a.Resolve(t.Context(), evicted); err != nil || slices.Contains(listed(t, a), evicted) {
		t.Errorf("after a reload: %v, and the list %q", err, listed(t, a))
	}
	a = reload()
	if _, err := a.Save(t.Context(), "", version(t, evicted, r.operator, 2), auth.Pushed); err != nil {
		t.Fatal(err)
	}
	if resolved, err := a.Resolve(t.Context(), evicted); err != nil || resolved.Label != "2" {
		t.Errorf("after a push that precedes its next use: %+v, %v", resolved, err)
	}
	if _, err := a.Delete(t.Context(), deletionRequest(t, r.operator, 2, evicted)); err != nil {
		t.Fatal(err)
	}
	if _, err := reload().Resolve(t.Context(), evicted); !errors.Is(err, auth.ErrUnknownAccount) {
		t.Errorf("after its deletion: %v", err)
	}
}

func TestExpiredJWTStillKeepsOlderOnesOut(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	resolver := fmt.Sprintf(`"type": "full", "dir": %q`, t.TempDir())
	a := r.withResolver(t, resolver, "")
	r.claims.Expires = 20
	if _, err := a.Save(t.Context(), "", issuedAt(t, r.claims, r.operator, 10), auth.Pushed); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		left := listed(t, a)
		_, err := a.Save(t.Context(), "", version(t, r.account.public, r.operator, 9), auth.Pushed)
		if !slices.Equal(left, []string{issuetime.ExpiredPrefix + r.account.public}) || !errors.Is(err, errOutdated) {
			t.Errorf("listed %q, and an older JWT gets %v", left, err)
		}
		a = r.withResolver(t, resolver, "")
	}
}

func TestReloadKeepsTheLastJWTUnlessTheAccountServerHasANewerOneOrNone(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	var answer atomic.Pointer[any]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if path.Base(request.URL.Path) != r.account.public {
			return
		}
		if status, fails := (*answer.Load()).(int); fails {
			w.WriteHeader(status)
			return
		}
		_, _ = w.Write((*answer.Load()).([]byte))
	}))
	defer server.Close()
	settings, err := conformance.Settings(t, table, fmt.Sprintf(
		`{"operator": [%q], "resolver": {"type": "url", "url": %q, "timeout": "1m"}}`, r.operatorJWT(), server.URL))
	if err != nil {
		t.Fatal(err)
	}
	at := func(seconds int64) []byte { return version(t, r.account.public, r.operator, seconds) }
	notes := auth.WithNotes(t.Context(), new(sync.Map))
	for i, step := range []struct {
		answer any
		want   string
	}{
		{500, ""}, {at(5), "5"}, {503, "5"}, {[]byte("junk"), "5"}, {at(4), "5"}, {at(6), "6"},
		{fmt.Appendf(nil, "\ufeff%s\r\n", at(7)), "7"}, {404, ""}, {500, ""},
	} {
		answer.Store(&step.answer)
		a, err := Driver{}.Open(notes, settings, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		resolved, err := a.Resolve(t.Context(), r.account.public)
		if (err == nil) != (step.want != "") || err == nil && resolved.Label != step.want {
			t.Errorf("step %d: resolved %+v and %v, want %q", i, resolved, err, step.want)
		}
		_ = a.Close(context.Background())
	}
}
