//go:build integration

package auth

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	v1 "github.com/nats-io/jwt/v2/v1compat"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func expectReload(t *testing.T, s *server.Server, config, text string) {
	t.Helper()
	if line := fmt.Sprint(s.Reload(config)); !strings.Contains(line, text) {
		t.Fatalf("got %s, want %q", line, text)
	}
}

func TestOnlyANewAccountCanBePushedBeforeItsSignerIsTrusted(t *testing.T) {
	t.Parallel()
	var claims *jwt.OperatorClaims
	r := realm.New(t, func(o *jwt.OperatorClaims) { claims = o })
	known, fresh, added := r.Account("KNOWN"), r.Account("FRESH"), realm.NewKey(t, nkeys.CreateOperator)
	s := startProgram(t, r.Config(full(""), r.System))
	nc := administrator(t, s, r)
	push(t, s, r, known)
	refusedPush(t, nc, known, realm.Encode(t, known.Claims, added), "account JWT issuer is not trusted")
	updated(t, request(t, nc, updateClaims, realm.Encode(t, fresh.Claims, added)), fresh.Public, "jwt updated")
	shutOut(t, s, fresh.User())

	claims.SigningKeys.Add(added.Public)
	r.JWT = realm.Encode(t, claims, r.Key)
	expectReload(t, s, r.Config(full(""), r.System), "Reloaded server configuration")
	enter(t, s, fresh.User())
	enter(t, s, known.User())
}

func TestReloadTakesARenewedOperator(t *testing.T) {
	t.Parallel()
	var claims *jwt.OperatorClaims
	r := realm.New(t, func(o *jwt.OperatorClaims) {
		o.Expires = 1
		claims = o
	})
	a, added := r.Account("A"), realm.NewKey(t, nkeys.CreateOperator)
	config := func() string { return r.Config(full(""), r.System) + `http: "127.0.0.1:-1"` }
	s := startProgram(t, config())
	site, nc := web.Of(s, t), administrator(t, s, r)
	site.Get("/healthz")
	if got := site.Request(http.MethodGet, "/healthz?operators-valid=true"); got.Status != 503 {
		t.Errorf("with an expired operator: %+v", got)
	}
	claims.Expires = 0
	claims.SigningKeys.Add(added.Public)
	r.JWT = realm.Encode(t, claims, r.Key)
	expectReload(t, s, config(), "Reloaded server configuration")
	site.Get("/healthz?operators-valid=true")
	later := time.Now().Add(time.Minute).Unix()
	updated(t, request(t, nc, updateClaims, realm.EncodeAt(t, a.Claims, added, later)), a.Public, "jwt updated")
	live := natsgo.Connect(t, s.URL(""), a.User().Option(), nats.NoReconnect())

	claims.SigningKeys.Remove(added.Public)
	r.JWT = realm.Encode(t, claims, r.Key)
	expectReload(t, s, config(), "Reloaded server configuration")
	await(t, "the end of the connection", live.IsClosed)
	shutOut(t, s, a.User())
	push(t, s, r, a) // the withdrawn key's JWT is dated later
	enter(t, s, a.User())

	r.JWT = realm.New(t, func(o *jwt.OperatorClaims) { o.SystemAccount = r.System.Public }).JWT
	expectReload(t, s, config(), "needs a restart")
}

func TestConnectLineHasItsOwnLimit(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	u := a.User(func(u *jwt.UserClaims) {
		for i := range 300 {
			u.Pub.Allow.Add(fmt.Sprintf("orders.region.%d.created.>", i))
		}
	})
	s := startProgram(t, r.Memory(a))
	for options, fits := range map[string]bool{
		"": true, "max_connect_line: 8Ki": false, "max_control_line: 2Ki": false,
		"max_control_line: 512, max_connect_line: 32Ki": true,
	} {
		expectReload(t, s, r.Memory(a)+options, "Reloaded server configuration")
		nc, err := nats.Connect(s.URL(""), u.Option(), nats.NoReconnect(), nats.Timeout(natsgo.Patience))
		if (err == nil) != fits {
			t.Fatalf("with %q: %v", options, err)
		}
		if fits {
			_ = nc.Publish("orders.region.1.created."+strings.Repeat("x", 5000), nil)
			await(t, "the refusal of a long subject", nc.IsClosed)
		}
	}
	aborts(t, "max_connect_line: -1", "cannot be negative")
}

func TestAllowedAlgorithms(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	u := a.User()
	oldUser, err := v1.NewUserClaims(u.Public).Encode(a)
	if err != nil {
		t.Fatal(err)
	}
	oldAccount, err := v1.NewAccountClaims(a.Public).Encode(r.Signing)
	if err != nil {
		t.Fatal(err)
	}
	relabelled := u.JWT[:strings.Index(u.JWT, ".")] + oldUser[strings.Index(oldUser, "."):]
	config := r.Config(full(""), r.System, a) + "allowed_algorithms: "
	s := startProgram(t, config+"[ED25519, ML-DSA-65]")
	live := natsgo.Connect(t, s.URL(""), u.Showing(oldUser).Option(), nats.NoReconnect())
	expectReload(t, s, config+"ed25519-nkey", "Reloaded server configuration")
	await(t, "the end of the connection", live.IsClosed)
	enter(t, s, u)
	shutOut(t, s, u.Showing(oldUser))
	shutOut(t, s, u.Showing(relabelled))
	refusedPush(t, administrator(t, s, r), a, oldAccount, "not in allowed_algorithms")
	for list, why := range map[string]string{"[]": "empty", "[rsa]": `"rsa"`, "[ML-DSA-44]": "not in allowed_algorithms"} {
		aborts(t, config+list, why)
	}
}
