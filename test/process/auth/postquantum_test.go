//go:build integration

package auth

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/accounts"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// withSignatureOf returns a JWT with the signature of another.
func withSignatureOf(token, other string) string {
	content, _, _ := strings.CutLast(token, ".")
	_, signature, _ := strings.CutLast(other, ".")
	return content + "." + signature
}

func TestLongestKeysLogInOnEveryPort(t *testing.T) {
	t.Parallel()
	r := realm.Mixed.New(t)
	a := r.AccountOf("A", realm.NewKeyOf(t, nkeys.PrefixByteAccount, nkeys.AlgMLDSA87))
	a.Claims.Limits.DiskStorage = -1
	key := realm.NewKeyOf(t, nkeys.PrefixByteUser, nkeys.AlgMLDSA87)
	claims := jwt.NewUserClaims(key.Full)
	claims.BearerToken = true
	token := realm.Encode(t, claims, a.Key)
	mqtt, api, ws := freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)
	s := startProgram(t, r.Config(full(""), r.System, a)+fmt.Sprintf(`server_name: one, jetstream { store_dir: data }
		mqtt { listen: %q }, modules { httpapi { listen: %q } }
		websocket { listen: %q, no_tls: true, jwt_cookie: jwt }`, mqtt, api, ws))
	s.WaitFor("Server is ready")
	ways := map[string]func(token string) error{
		"MQTT": func(token string) error { return tryMQTT(mqtt, token) },
		"cookie": func(token string) error {
			nc, err := nats.Connect("ws://"+ws, nats.WebSocketConnectionHeaders(http.Header{"Cookie": {"jwt=" + token}}))
			nc.Close()
			return err
		},
		"HTTP API": func(token string) error {
			request, _ := http.NewRequest(http.MethodPost, "http://"+api+"/v1/publish/a", nil)
			request.Header.Set("Authorization", "Bearer "+token)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			if response.Body.Close(); response.StatusCode >= http.StatusBadRequest {
				return fmt.Errorf("status %d", response.StatusCode)
			}
			return nil
		},
	}
	for name, logIn := range ways {
		if err := logIn(token); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if logIn(withSignatureOf(token, a.User().JWT)) == nil {
			t.Errorf("%s takes a forged JWT", name)
		}
	}
}

func TestCommandsMakeAndUsePostQuantumKeys(t *testing.T) {
	t.Parallel()
	run := func(args ...string) string {
		t.Helper()
		out, err := server.Command(t, server.Binary(t), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	dir := t.TempDir()
	seed, public, _ := strings.Cut(run("nkey", "-gen", "user", "-alg", "mldsa65", "-pubout"), "\n")
	write(t, dir, "user.nk", seed)
	file := filepath.Join(dir, "user.nk")
	if got := run("nkey", "-inkey", file, "-pubout"); got != public || !strings.HasPrefix(public, "UPQ3") {
		t.Errorf("the public keys are %.20s and %.20s", public, got)
	}
	for _, config := range []string{
		"authorization { users: [{nkey: %s}] }", "auth: [{driver: nkey, config: { users: [{nkey: %s}] }}]",
	} {
		s := start(t, fmt.Sprintf(config, strings.TrimSpace(public)))
		run("pub", "-s", s.URL(""), "-nkey", file, "a", "x")
	}
	r := realm.PostQuantum.New(t)
	a := r.Account("A")
	run("pub", "-s", memory(t, r, a).URL(""), "-creds", a.User().Credentials(dir), "a", "x")
}

func TestRotationReachesTheServersOfEachResolver(t *testing.T) {
	t.Parallel()
	for _, resolver := range []string{"MEMORY", "full", "cache", "URL"} {
		t.Run(resolver, func(t *testing.T) {
			t.Parallel()
			r, dir := realm.PostQuantum.New(t), t.TempDir()
			a := r.AccountOf("A", realm.NewKey(t, nkeys.CreateAccount))
			before, old := a.JWTAt(time.Now().Unix()-60), a.User()
			config := r.Config(resolver) + fmt.Sprintf("resolver_preload { %s: %s\n%s: %s }",
				r.System.Full, r.System.JWT(), a.Public, before)
			switch resolver {
			case "URL":
				site := accounts.Start(t, dir, "-dir", dir, "-operator", r.Operator(t.TempDir()))
				posts(t, site, r.System)
				says(t, "the first JWT", site.Post(pageOf(a), before), http.StatusOK, "")
				config = r.Config(site.Resolver())
			case "full", "cache":
				config = strings.Replace(config, "resolver: "+resolver, "resolver { dir: jwts, type: "+resolver+" }", 1)
			}
			s := startProgram(t, config)
			live, admin := natsgo.Connect(t, s.URL(""), old.Option(), nats.NoReconnect()), administrator(t, s, r)
			renewed := a.UserBy(a.Rotate())
			request(t, admin, "$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
			await(t, "the end of the old user", live.IsClosed)
			request(t, admin, "$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", before)
			enter(t, s, renewed)
			shutOut(t, s, old)
		})
	}
}

// The system account's first key may have leaked, and only the account's JWT would tell.
func TestServerWithoutTheSystemAccountsJWTDistrustsItsFirstKey(t *testing.T) {
	t.Parallel()
	r := realm.Mixed.New(t)
	shutOut(t, startProgram(t, r.Config(full(""))), r.System.User())
}

func TestAccountServerVerifiesPostQuantumJWTs(t *testing.T) {
	t.Parallel()
	r, dir := realm.PostQuantum.New(t), t.TempDir()
	a, importer := r.Account("A"), r.Account("B")
	s := accounts.Start(t, dir, "-dir", dir, "-operator", r.Operator(t.TempDir()))
	post := func(what, page, token string, status int, text string) {
		t.Helper()
		says(t, what, s.Post(page, token), status, text)
	}
	const isOwner, isStranger = "Signing service not enabled", "Bad JWT Issuer in request"
	post("forged", pageOf(a), withSignatureOf(a.JWT(), importer.JWT()), http.StatusBadRequest, "bad JWT in request")
	posts(t, s, a)
	token := activationOf(t, a, importer, "x")
	post("forged token", "/jwt/v1/activations", withSignatureOf(token, a.JWT()), http.StatusBadRequest, "untrusted")
	post("token", "/jwt/v1/activations", token, http.StatusOK, "")

	next := a.Rotate()
	asked := realm.Encode(t, a.Claims, a.Key)
	post("rotation by the owner", pageOf(a), asked, http.StatusBadRequest, isOwner)
	post("forged rotation", pageOf(a), withSignatureOf(asked, token), http.StatusBadRequest, isStranger)
	post("rotation by its new key", pageOf(a), realm.Encode(t, a.Claims, next), http.StatusBadRequest, isStranger)
	posts(t, s, a)
	post("by the old key", pageOf(a), asked, http.StatusBadRequest, isStranger)
	post("by the new key", pageOf(a), realm.Encode(t, a.Claims, next), http.StatusBadRequest, isOwner)
	post("token of the old key", "/jwt/v1/activations", token, http.StatusBadRequest, "untrusted")
}

// A JWT whose signer is unknown cannot be verified when it is stored.
func TestStoredJWTIsVerifiedOnceItsSignerIsTrusted(t *testing.T) {
	t.Parallel()
	r, dir := realm.PostQuantum.New(t), t.TempDir()
	honest, forged := r.Account("honest"), r.Account("forged")
	complete := r.JWT
	r.JWT = realm.Encode(t, jwt.NewOperatorClaims(r.Full), r.Key)
	if err := os.Mkdir(filepath.Join(dir, "jwts"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "jwts"), r.System.Public+".jwt", realm.Encode(t, r.System.Claims, r.Key))
	config := func() string {
		return r.Config("{ type: full, dir: jwts }") + "system_account: " + r.System.Public
	}
	s := server.Start(t, server.Options{Config: config(), Dir: dir})
	admin := administrator(t, s, r)
	request(t, admin, "$SYS.REQ.CLAIMS.UPDATE", honest.JWT())
	request(t, admin, "$SYS.REQ.CLAIMS.UPDATE", withSignatureOf(forged.JWT(), honest.JWT()))
	shutOut(t, s, honest.User())
	r.JWT = realm.Encode(t, decodeOperator(t, complete), r.Key)
	s.Reload(config())
	enter(t, s, honest.User())
	shutOut(t, s, forged.User())
}

func decodeOperator(t *testing.T, token string) *jwt.OperatorClaims {
	claims, err := jwt.DecodeOperatorClaims(token)
	if err != nil {
		t.Fatal(err)
	}
	return claims
}

func TestCalloutKeysOutsideAllowedAlgorithmsAreRefused(t *testing.T) {
	t.Parallel()
	const config = `allowed_algorithms: ed25519
		authorization { users: [{user: a, password: p}], auth_callout { auth_users: [a], issuer: %s } }`
	issuer := realm.NewKeyOf(t, nkeys.PrefixByteAccount, nkeys.AlgMLDSA44)
	aborts(t, fmt.Sprintf(config, issuer.Full), `issuer: the key's algorithm "ML-DSA-44" is not in allowed_algorithms`)
	issuer = realm.NewKey(t, nkeys.CreateAccount)
	xkey := realm.NewKeyOf(t, nkeys.PrefixByteCurve, nkeys.AlgXWingMLDSA44)
	aborts(t, fmt.Sprintf(config, issuer.Full+", xkey: "+xkey.Full), "needs an ML-DSA algorithm")
}

func TestReplacedKeyCannotSignAnEncryptedCalloutResponse(t *testing.T) {
	t.Parallel()
	r := realm.PostQuantum.New(t)
	a := r.AccountOf("APP", realm.NewKey(t, nkeys.CreateAccount))
	curve := realm.NewKeyOf(t, nkeys.PrefixByteCurve, nkeys.AlgX25519)
	current := a.Rotate()
	service := a.UserBy(current)
	a.Claims.EnableExternalAuthorization(service.Public)
	a.Claims.Authorization.XKey = curve.Full
	s := startProgram(t, r.Memory(a)+"authorization { timeout: 30 }")
	signers := make(chan realm.Key, 1)
	nc := natsgo.Connect(t, s.URL(""), service.Option())
	_, err := nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		sender := m.Header.Get("Nats-Server-Xkey")
		data, _ := curve.Open(m.Data, sender) // decoding fails too
		request, err := jwt.DecodeAuthorizationRequestClaims(string(data))
		if err != nil {
			t.Error(err)
			return
		}
		user := jwt.NewUserClaims(request.UserNkey)
		user.IssuerAccount = a.Public
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.IssuerAccount = request.Server.ID, a.Public
		response.Jwt = realm.Encode(t, user, current)
		data, _ = curve.Seal([]byte(realm.Encode(t, response, <-signers)), sender) // the login fails too
		_ = m.Respond(data)
	})
	if err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, nc)
	signers <- current
	enter(t, s, a.UserBy(current))
	signers <- a.Key
	shutOut(t, s, a.UserBy(current))
}
