//go:build integration

package auth

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// expectCommand runs a command for the server's configuration, and returns its output.
func expectCommand(t *testing.T, s *server.Server, wantOK bool, want string, args ...string) string {
	t.Helper()
	output, ok := runIn(t, s.Path(""), "", append(args, "-c", "server.conf")...)
	if ok != wantOK || !strings.Contains(output, want) {
		t.Errorf("%v: success is %v, and the output\n%s\nwant %v and %s", args, ok, output, wantOK, want)
	}
	return output
}

func TestDoctorTellsAnOutageOfAnAuthenticatorFromBadInput(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		if body, _ := io.ReadAll(r.Body); broken.Load() || strings.Contains(string(body), "poison") {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, `{"result": "allow"}`)
	}))
	defer service.Close()
	s := startProgram(t, fmt.Sprintf("auth: [{ driver: http, config: { url: %q } }]", service.URL))
	after := func(wantWell bool, logins ...string) {
		t.Helper()
		for _, credentials := range logins {
			if nc, err := nats.Connect(s.URL(credentials)); err == nil {
				nc.Close()
			}
		}
		expectCommand(t, s, wantWell, map[bool]string{true: "All is well", false: "auth:http"}[wantWell], "doctor")
	}
	after(true, "eve:poison1", "eve:poison2", "eve:poison3")
	broken.Store(true)
	after(false, "ann:pw", "bob:pw")
	broken.Store(false)
	after(true, "ann:pw")
	after(true, "ann:poison", "poison1:pw", "poison2:pw", "poison3:pw")
	broken.Store(true)
	after(false, "ann:pw", "") // the driver answers the second without its service
	broken.Store(false)
	after(true, "bob:pw")
	service.Close()
	after(false, "new:pw")
}

func TestDoctorFindsAnOutageBehindAProxy(t *testing.T) {
	t.Parallel()
	for status, logins := range map[int][]string{
		http.StatusBadGateway:         {"ann:pw", "bob:pw"},
		http.StatusServiceUnavailable: {"ann:pw"},
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(status)
		}))
		t.Cleanup(proxy.Close)
		s := startProgram(t, fmt.Sprintf("auth: [{ driver: http, config: { url: %q } }]", proxy.URL))
		for _, credentials := range logins {
			if nc, err := nats.Connect(s.URL(credentials), nats.Timeout(server.Patience)); err == nil {
				nc.Close()
				t.Fatalf("status %d admits %s", status, credentials)
			}
		}
		expectCommand(t, s, false, fmt.Sprint("status ", status), "doctor")
	}
}

func TestRemediesForATOMLFileCanBePasted(t *testing.T) {
	t.Parallel()
	pair := newAuthority(t).Issue(t, certstest.Leaf{Subject: []string{"CN=server"}})
	mapped := fmt.Sprintf("tls = { cert_file = %q, key_file = %q, verify_and_map = true }\n",
		pair.CertFile, pair.KeyFile)
	for _, c := range []struct{ file, mistake string }{
		{"%s\ndriver = 'token'\nconfig.token = 'x'", "[auth]"},
		{"%s\nname = 'm'\non = 'publish'\nsubjects = 'a'\ndriver = 'mapping'\nconfig.mappings.a = 'a'",
			"[transforms]"},
		{"[accounts.A]\n[budgets.accounts]\n%s", "A = '1GB'"},
		{"[account_templates]\n%s", "match = 'c-*'"},
		{mapped + "[[authorization.users]]\nuser = 'a'\nallowed_connection_types = ['WEBSOCKET']\n%s", ""},
	} {
		check := func(line string) (string, bool) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "c.toml"), fmt.Appendf(nil, c.file, line), 0o600); err != nil {
				t.Fatal(err)
			}
			return runIn(t, dir, "", "config", "check", "-c", "c.toml")
		}
		before, _ := check(c.mistake)
		_, remedy, _ := strings.Cut(before, "`")
		remedy, _, _ = strings.Cut(remedy, "`")
		if after, ok := check(remedy); !ok || strings.Contains(after, remedy) {
			t.Errorf("the remedy of\n%s\nresults in\n%s", before, after)
		}
	}
}

func TestAuthTestTriesAnNkey(t *testing.T) {
	t.Parallel()
	known, _ := nkeys.CreateUser()
	unknown, _ := nkeys.CreateUser()
	public, _ := known.PublicKey()
	s := startProgram(t, "accounts { APP { users: [{ nkey: "+public+" }] } }")
	for key, want := range map[nkeys.KeyPair]string{known: "in account APP", unknown: "refused"} {
		seed, _ := key.Seed()
		s.Write("user.nk", "\ufeff"+string(seed)+"\r\n")
		expectCommand(t, s, key == known, want, "auth", "test", "--nkey", "user.nk")
		expectCommand(t, s, key == known, want, "auth", "test", "--nkey", "user.nk", "--offline")
		expectCommand(t, s, false, "use --nkey", "auth", "test", "--creds", "user.nk")
	}
}

func TestAuthTestTriesACredentialsFile(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := startProgram(t, r.Memory(a))
	user := a.User()
	expectCommand(t, s, true, "accept", "auth", "test", "--creds", user.Credentials(t.TempDir()))
	expectCommand(t, s, false, "refused", "auth", "test", "--creds", r.Account("B").User().Credentials(t.TempDir()))
	expectCommand(t, s, false, "none.creds", "auth", "test", "--creds", "none.creds")
}

func TestAuthTestRefusesAJWTThatAllowsNoSubscriptionAsALoginDoes(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := startProgram(t, r.Memory(a))
	credentials := a.User(func(c *jwt.UserClaims) { c.Subs = 0 }).Credentials(t.TempDir())
	if nc, err := nats.Connect(s.URL(""), nats.UserCredentials(credentials), nats.Timeout(server.Patience)); err == nil {
		nc.Close()
		t.Fatal("the login has succeeded")
	}
	expectCommand(t, s, false, "allows no subscription", "auth", "test", "--creds", credentials)
}

func TestAuthTestJudgesACertificateAsTheClientPortDoes(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	s := startProgram(t, a.block(t, "verify_and_map: true")+`accounts { APP { users: [{ user: "CN=ann" }] } }`)
	const tried = `tried the names ["bob@example.com" "CN=bob"]`
	ann := certstest.Leaf{Subject: []string{"CN=ann"}}
	for want, pair := range map[string]*certstest.Pair{
		"in account APP":    a.Issue(t, ann),
		"unknown authority": newAuthority(t).Issue(t, ann),

		tried: a.Issue(t, certstest.Leaf{Subject: []string{"CN=bob"}, Emails: []string{"bob@example.com"}}),
	} {
		nc, err := nats.Connect(s.URL(""), nats.Secure(a.Client(pair)), nats.Timeout(server.Patience))
		if err == nil {
			nc.Close()
		}
		args := []string{"auth", "test", "--tlscert", pair.CertFile, "--tlskey", pair.KeyFile}
		expectCommand(t, s, err == nil, want, args...)
		expectCommand(t, s, err == nil, want, append(args, "--offline")...)
	}
	s.WaitFor("bob@example.com")
	expectCommand(t, s, false, "also requires a certificate", "auth", "test")
}

func TestPluginReloadCountsTheConnectionsThatItDoesNotCheck(t *testing.T) {
	t.Parallel()
	module, _ := filepath.Abs("../../../wasm/testdata/gate.wasm")
	config := func(more string) string { return fmt.Sprintf("auth: [{ wasm: %q, %s }]", module, more) }
	s := startProgram(t, config(""))
	natsgo.Connect(t, s.URL("good:x"))
	natsgo.Connect(t, s.URL("good:x"))
	expectCommand(t, s, true, "by the new code: 2.", "plugin", "reload", "--all", "auth/gate")
	_, remedy, _ := strings.Cut(expectCommand(t, s, true, "by the new code: 2.", "plugin", "reload", "gate"), "`")
	remedy, _, _ = strings.Cut(remedy, "`")
	s.Reload(config(remedy))
	if output := expectCommand(t, s, true, "", "plugin", "reload", "gate"); strings.Contains(output, "warning") {
		t.Errorf("with %s: %s", remedy, output)
	}
}
