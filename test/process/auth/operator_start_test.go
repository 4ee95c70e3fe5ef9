//go:build integration && unix

package auth

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestOperatorStart(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	t.Run("spec 03 #113 operator mode conflicts abort the start", func(t *testing.T) {
		t.Parallel()
		newer := realm.New(t, func(o *jwt.OperatorClaims) { o.AssertServerVersion = "99.1.2" })
		homeless := realm.New(t, func(o *jwt.OperatorClaims) { o.SystemAccount = "" })
		for config, text := range map[string]string{
			"operator: " + r.JWT + "\n":                                          "operators require an account resolver to be configured",
			r.Memory() + "accounts { X {} }\n":                                   "operators do not allow Accounts to be configured directly",
			r.Memory() + "authorization { users: [ {user: a, password: b} ] }\n": "operators do not allow users to be configured directly",
			r.Memory() + "trusted_keys: " + r.Public + "\n":                      "conflicting options for 'TrustedKeys' and 'TrustedOperators'",
			r.Memory() + "no_auth_user: a\n":                                     "no_auth_user not compatible with Trusted Operator",
			r.Memory() + "system_account: " + a.Public + "\n":                    "system_account in config and operator JWT must be identical",
			homeless.Config("{ type: full, dir: jwts }"):                         "using nats based account resolver - the system account needs to be specified in configuration or the operator jwt",
			newer.Memory(): "operator " + newer.Public + " expected major version 99 > server major version 2",
			r.Memory() + "resolver_pinned_accounts: [ A ]\n":        `pinned account key "A" is not a valid public account nkey`,
			"default_sentinel: x\n":                                 "default sentinel requires operators and accounts",
			r.Memory() + "default_sentinel: x\n":                    "default sentinel JWT not valid",
			r.Memory() + "default_sentinel: " + a.User().JWT + "\n": "default sentinel must be a bearer token",
			r.Config(`URL("http://127.0.0.1:1/")`, a):               "resolver preloads only available for writeable resolver types MEM/DIR/CACHE_DIR",
			r.Config("MEMORY", a):                                   "error resolving system account: account missing",
			"operator: nowhere.jwt\nresolver: MEMORY\n":             "nowhere.jwt",
			"operator: eyJ0cmFzaA\nresolver: MEMORY\n":              "expected 3 chunks",
		} {
			aborts(t, config, text)
		}
	})
	t.Run("spec 03 #114 operator JWT inline or in a file", func(t *testing.T) {
		t.Parallel()
		decorated, err := jwt.DecorateJWT(r.JWT)
		if err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"bare.jwt": r.JWT, "decorated.jwt": string(decorated)} {
			dir := t.TempDir()
			config := strings.Replace(r.Memory(a), r.JWT, name, 1)
			launch := func() *server.Server { return server.Start(t, server.Options{Config: config, Dir: dir}) }
			write(t, dir, name, text)
			s := launch()
			enter(t, s, a.User())
			administrator(t, s, r)
			c := wire.Open(t, s.Addr())
			c.Send(wire.Login(r.System.User().Members(c), `"protocol":1`), "PING\r\n")
			c.Expect("PONG\r\n")
			if info := c.ExpectInfo(); info["acc_is_sys"] != true || info["remote_account"] != r.System.Public {
				t.Errorf("%s: the operator's account is not the system account: %v", name, info)
			}
		}
	})
	t.Run("trusted keys alone", func(t *testing.T) {
		t.Parallel()
		config := strings.Replace(r.Memory(a), "operator: "+r.JWT, "trusted_keys: [ "+r.Public+", "+r.Signing.Public+" ]\nsystem_account: "+r.System.Public, 1)
		s := start(t, config)
		enter(t, s, a.User())
		shutOut(t, s, realm.New(t).Account("B").User())
		first, second := wire.Open(t, s.Addr()).Info()["nonce"], wire.Open(t, s.Addr()).Info()["nonce"]
		if text, _ := first.(string); len(text) != 15 || first == second {
			t.Errorf("nonces %v and %v", first, second)
		}
	})
	t.Run("spec 01 #53 expired and revoked credentials disconnect", func(t *testing.T) {
		t.Parallel()
		revoking, ending := r.Account("revoking"), r.Account("ending")
		clock := virtual.NewClock()
		end := clock.Now().Add(lifetime).Unix()
		ending.Claims.Expires = end
		s := startAt(t, clock, r.Memory(a, revoking, ending))
		ended := a.User(func(u *jwt.UserClaims) { u.Expires = end })
		revoked, left := revoking.User(), ending.User()
		conns := map[string]*wire.Conn{
			"User Authentication Expired": enter(t, s, ended), "Account Authentication Expired": enter(t, s, left),
		}
		doomed := enter(t, s, revoked)
		revoking.Claims.Revoke(revoked.Public)
		push(t, s, r, revoking)
		doomed.ExpectFatal("User Authentication Revoked") // before the clock leaps past the deadline for writing it
		outlive(clock, conns["User Authentication Expired"], conns["Account Authentication Expired"])
		for text, c := range conns {
			c.ExpectFatal(text)
		}
		for _, u := range []*realm.User{ended, left, revoked} {
			shutOut(t, s, u)
		}
	})
	t.Run("a reload that takes an account away", func(t *testing.T) {
		t.Parallel()
		b := r.Account("B")
		s := start(t, r.Memory(a, b))
		kept, gone := enter(t, s, a.User()), enter(t, s, b.User())
		reload(t, s, r.Memory(a))
		gone.ExpectFatal(notAuthorized)
		kept.Sync()
		shutOut(t, s, b.User())
		if line := s.Reload("port: -1\n"); line.Level != "ERR" {
			t.Errorf("a server left its operator: %s", line.Text)
		}
		kept.Sync()
	})
}

// accountServer is a server of account JWTs that tests control.
type accountServer struct {
	*httptest.Server
	realm    *realm.Realm
	accounts []*realm.Account
	asked    atomic.Int64 // for accounts
	slow     atomic.Pointer[chan struct{}]
	status   atomic.Int64 // if set, all that is answered for accounts
}

func serveAccounts(t *testing.T, r *realm.Realm, secure bool, accounts ...*realm.Account) *accountServer {
	t.Helper()
	s := &accountServer{realm: r, accounts: append([]*realm.Account{r.System}, accounts...)}
	documents := make(map[string]string)
	for _, a := range s.accounts {
		documents["/jwt/v1/accounts/"+a.Public] = a.JWT()
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/jwt/v1/accounts/" {
			return
		}
		s.asked.Add(1)
		if hold := s.slow.Load(); hold != nil {
			<-*hold
		}
		if status := s.status.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		document, ok := documents[q.URL.Path]
		if !ok {
			http.NotFound(w, q)
			return
		}
		w.Header().Set("Content-Type", "application/jwt")
		_, _ = w.Write([]byte(document)) // a client that went away is its own business
	})
	if secure {
		s.Server = httptest.NewTLSServer(handler)
	} else {
		s.Server = httptest.NewServer(handler)
	}
	t.Cleanup(s.Close)
	return s
}

func (s *accountServer) resolver() string { return `URL("` + s.URL + `/jwt/v1/accounts/")` }

func TestURLResolver(t *testing.T) {
	t.Parallel()
	t.Run("look-ups, updates and one flight", func(t *testing.T) {
		t.Parallel()
		r := realm.New(t)
		a := r.Account("A")
		accounts := serveAccounts(t, r, false, a)
		s := start(t, r.Config(accounts.resolver()))
		before := accounts.asked.Load()
		hold := make(chan struct{})
		accounts.slow.Store(&hold)
		entering := make(chan error, 10)
		for range cap(entering) {
			go func() {
				nc, err := nats.Connect(s.URL(""), a.User().Option(), nats.Timeout(natsgo.Patience))
				if err == nil {
					defer nc.Close()
				}
				entering <- err
			}()
		}
		await(t, "the look-up", func() bool { return accounts.asked.Load() > before })
		administrator(t, s, r) // nobody else waits
		accounts.slow.Store(nil)
		close(hold)
		for range cap(entering) {
			if err := natsgo.Await(t, "login", entering); err != nil {
				t.Error(err)
			}
		}
		if n := accounts.asked.Load() - before; n != 1 {
			t.Errorf("asked %d times for one account", n)
		}
		shutOut(t, s, r.Account("unknown").User())
		live := enter(t, s, a.User())
		a.Claims.Revoke(jwt.All)
		push(t, s, r, a)
		live.ExpectFatal("User Authentication Revoked")
	})
	t.Run("a server that is too slow or away", func(t *testing.T) {
		t.Parallel()
		r := realm.New(t)
		a := r.Account("A")
		accounts := serveAccounts(t, r, false, a)
		s := start(t, r.Config(accounts.resolver()))
		admin := administrator(t, s, r)
		hold := make(chan struct{})
		accounts.slow.Store(&hold)
		shutOut(t, s, a.User()) // the tests of the driver check how soon
		natsgo.Flush(t, admin)
		accounts.slow.Store(nil)
		close(hold)
		enter(t, s, a.User()) // and it is tried again
		accounts.CloseClientConnections()
		accounts.Listener.Close()
		shutOut(t, s, r.Account("later").User())
		enter(t, s, a.User()) // known accounts need nobody
	})
	t.Run("spec 03 #135 URL resolver must answer at start", func(t *testing.T) {
		t.Parallel()
		r := realm.New(t)
		missing := httptest.NewServer(http.NotFoundHandler())
		t.Cleanup(missing.Close)
		aborts(t, r.Config(`URL("http://joe:secret@127.0.0.1:1/jwt/v1/accounts/")`), `could not fetch <"http://joe:xxxxx@127.0.0.1:1/jwt/v1/accounts/">: `)
		aborts(t, r.Config(`URL("`+missing.URL+`/")`), `could not fetch <"`+missing.URL+`/">: `)
		accounts := serveAccounts(t, r, false)
		start(t, r.Config(accounts.resolver()))
		named := realm.New(t, func(o *jwt.OperatorClaims) { o.AccountServerURL = accounts.URL + "/jwt/v1" })
		start(t, "operator: "+named.JWT+"\n")
	})
	t.Run("with TLS", func(t *testing.T) {
		t.Parallel()
		r := realm.New(t)
		a := r.Account("A")
		accounts := serveAccounts(t, r, true, a)
		aborts(t, r.Config(accounts.resolver()), "could not fetch")
		dir := t.TempDir()
		write(t, dir, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: accounts.Certificate().Raw})))
		s := server.Start(t, server.Options{Config: r.Config(accounts.resolver()) + "resolver_tls { ca_file: ca.pem }\n", Dir: dir})
		enter(t, s, a.User())
	})
}

// Accounts stay what they were, with what was pushed, until the resolver says something about them.
func TestReloadWhileURLResolverFails(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	admin, revoked := r.System.UserBy(r.System.SigningKey()), a.User()
	accounts := serveAccounts(t, r, false, a)
	config := r.Config(accounts.resolver())
	s := start(t, config)
	live, system := enter(t, s, a.User()), enter(t, s, admin)
	a.Claims.Revoke(revoked.Public)
	push(t, s, r, a)
	for _, status := range []int64{http.StatusInternalServerError, http.StatusOK} {
		accounts.status.Store(status)
		s.Reload(config)
		enter(t, s, a.User())
		enter(t, s, admin)
		shutOut(t, s, revoked)
		live.Sync()
		system.Sync()
	}
	for _, status := range []int64{http.StatusNotFound, http.StatusInternalServerError} {
		accounts.status.Store(status)
		s.Reload(config)
		shutOut(t, s, a.User())
	}
}

func TestExpiredOperator(t *testing.T) {
	t.Parallel()
	r := realm.New(t, func(o *jwt.OperatorClaims) { o.Expires = 1 })
	enter(t, start(t, r.Memory()), r.System.User())
}
