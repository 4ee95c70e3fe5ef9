//go:build integration && unix

package auth

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/accounts"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
)

func refusesPosts(t *testing.T) {
	r := realm.New(t)
	a, b, unknown := r.Account("A"), r.Account("B"), realm.New(t).Account("A")
	s := kept(t, r)
	posts(t, s, a)
	foreign := *unknown.Claims
	foreign.Subject = a.Public
	self := *a.Claims
	delegated := *a.Claims
	signer := realm.NewKey(t, nkeys.CreateAccount)
	over := r.Account("over")
	over.Claims.Expires = time.Now().Add(-time.Hour).Unix()
	strange := r.Account("strange")
	strange.Claims.Imports.Add(&jwt.Import{Name: "x", Subject: "a b", Account: "nobody", Type: jwt.Stream})
	part := strings.Split(a.JWT(), ".")
	for _, c := range []struct {
		what, body string
		of         *realm.Account
		text       string
	}{
		{"nothing", "", a, "bad JWT in request"},
		{"trash", "trash", a, "bad JWT in request"},
		{"bytes", "\x00\xff\xfe.\x80.\x00", a, "bad JWT in request"},
		{"half a JWT", a.JWT()[:len(a.JWT())/2], a, "bad JWT in request"},
		{"another signature", part[0] + "." + part[1] + "." + strings.Split(b.JWT(), ".")[2], a, "bad JWT in request"},
		{"a user's JWT", a.User().JWT, a, "bad JWT in request"},
		{"the operator's JWT", r.JWT, a, "bad JWT in request"},
		{"another account's", b.JWT(), a, "pub keys don't match"},
		{"signed by another operator", realm.Encode(t, &foreign, realm.NewKey(t, nkeys.CreateOperator)), a, "untrusted issuer in request"},
		{"signed by itself", realm.Encode(t, &self, a.Key), a, "Signing service not enabled"},
		{"signed by another account", realm.Encode(t, &delegated, signer), a, "Bad JWT Issuer in request"},
		{"expired", over.JWT(), over, "claim is expired"},
		{"with a wrong import", strange.JWT(), strange, "\t - "},
	} {
		says(t, c.what, s.Post(pageOf(c.of), c.body), http.StatusBadRequest, c.text)
	}
	says(t, "too large", s.Post(pageOf(a), strings.Repeat("x", jwt.MaxTokenSize+1)), http.StatusRequestEntityTooLarge, "at most 1048576 bytes")
	says(t, "afterwards", s.Get(pageOf(a)), http.StatusOK, a.JWT())
	says(t, "a path", s.Post("/jwt/v1/accounts/..%2f..%2fx", a.JWT()), http.StatusBadRequest, "pub keys don't match")
	strict := realm.New(t, func(o *jwt.OperatorClaims) { o.StrictSigningKeyUsage = true })
	c := strict.Account("C")
	s = kept(t, strict)
	says(t, "signed by the operator's own key", s.Post(pageOf(c), realm.Encode(t, c.Claims, strict.Key)), http.StatusBadRequest, "untrusted issuer")
	posts(t, s, c)
}

func cannotSave(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	s := kept(t, r)
	// Something lies where the file is to be, which even root cannot overwrite.
	if err := os.MkdirAll(s.Path(filepath.Join("jwts", a.Public+".jwt", "x")), 0o700); err != nil {
		t.Fatal(err)
	}
	says(t, "post", s.Post(pageOf(a), a.JWT()), http.StatusInternalServerError, "error saving JWT")
	says(t, "get", s.Get(pageOf(a)), http.StatusNotFound, "")
	s.WaitForAt("ERR", "error saving JWT")
	dir := t.TempDir()
	write(t, dir, "file", "")
	broken := accounts.Launch(t, dir, "-dir", "file")
	if code := broken.Wait(); code != 1 || !strings.Contains(broken.Stderr(), "directory of the JWTs") {
		t.Errorf("exit code %d: %s", code, broken.Stderr())
	}
}

func refusesAllPosts(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	dir := t.TempDir()
	folder := r.NSC(dir, a)
	write(t, dir, "nsc.conf", "store { nsc: realm }\n")
	write(t, dir, "readonly.conf", "store { dir: realm, readonly: true }\noperatorjwtpath: operator.jwt\n")
	for _, args := range [][]string{
		{"-nsc", folder}, {"-dir", ".", "-ro", "-operator", r.Operator(dir)}, {"-c", "nsc.conf"}, {"-c", "readonly.conf"},
	} {
		s := accounts.Start(t, dir, args...)
		for _, path := range []string{pageOf(a), "/jwt/v1/activations"} {
			got := s.Post(path, a.JWT())
			says(t, fmt.Sprint(args), got, http.StatusMethodNotAllowed, "the store is read-only")
			if got.Header.Get("Allow") != http.MethodGet {
				t.Errorf("Allow: %s", got.Header.Get("Allow"))
			}
		}
	}
}

func watchesFiles(t *testing.T) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	broker := memory(t, r, a, b)
	dir := t.TempDir()
	folder := r.NSC(dir, a)
	s := accounts.Start(t, dir, "-nsc", folder, "-nats", broker.URL(""), "-creds", r.System.User().Credentials(dir))
	s.WaitFor("Connected to NATS")
	told := natsgo.Subscribe(t, administrator(t, broker, r), "$SYS.ACCOUNT.*.CLAIMS.UPDATE")
	live := enter(t, broker, a.User())
	a.Claims.Limits.Conn = 0
	r.Edit(folder, a)
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
	live.ExpectFatal("maximum account active connections exceeded")
	r.Edit(folder, b)
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+b.Public+".CLAIMS.UPDATE", b.JWT())
	says(t, "a new account", s.Get(pageOf(b)), http.StatusOK, b.JWT())

	file := filepath.Join(folder, "accounts", "B", "B.jwt")
	if err := os.WriteFile(file, []byte("trash"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.WaitForAt("WRN", "B.jwt")
	says(t, "a damaged file", s.Get(pageOf(b)), http.StatusOK, b.JWT())
	if err := os.RemoveAll(filepath.Dir(file)); err != nil {
		t.Fatal(err)
	}
	s.Expect(pageOf(b), http.StatusNotFound, "no matching account JWT\n")
	b.Claims.Name = "again"
	r.Edit(folder, b)
	s.Expect(pageOf(b), http.StatusOK, b.JWT())
	if err := os.Rename(filepath.Join(folder, "accounts", "again"), filepath.Join(dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	s.Expect(pageOf(b), http.StatusNotFound, "no matching account JWT\n")

	other := realm.New(t)
	if err := os.WriteFile(filepath.Join(folder, "realm.jwt"), []byte(other.JWT), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Expect("/jwt/v1/operator", http.StatusOK, other.JWT)
}

func shards(t *testing.T) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	dir := t.TempDir()
	name := config(t, dir, "store { dir: jwts, shard: true }\noperatorjwtpath: "+r.Operator(dir)+"\n")
	s := accounts.Start(t, dir, "-c", name)
	posts(t, s, a)
	path := func(a *realm.Account) string {
		return filepath.Join(dir, "jwts", a.Public[len(a.Public)-2:], a.Public+".jwt")
	}
	if text, err := os.ReadFile(path(a)); err != nil || string(text) != a.JWT() {
		t.Errorf("%v, %s", err, text)
	}
	if err := os.MkdirAll(filepath.Dir(path(b)), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Dir(path(b)), filepath.Base(path(b)), b.JWT())
	s.Expect(pageOf(b), http.StatusOK, b.JWT())
	s.Stop()
	s = accounts.Start(t, dir, "-c", name)
	says(t, "later", s.Get(pageOf(a)), http.StatusOK, a.JWT())
}

func copiesPrimary(t *testing.T) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	primary := kept(t, r)
	posts(t, primary, a, b)
	replica := kept(t, r, "-primary", primary.URL+"/")
	for _, account := range []*realm.Account{a, b} {
		says(t, "copied", replica.Get(pageOf(account)), http.StatusOK, account.JWT())
	}
	stranger := kept(t, realm.New(t), "-primary", primary.URL)
	says(t, "of another operator", stranger.Get(pageOf(a)), http.StatusNotFound, "")
	stranger.WaitForAt("WRN", "is not trusted")
	kept(t, r, "-primary", "http://127.0.0.1:1").WaitForAt("WRN", "Cannot replicate from the primary")
}

func servesTLS(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	authority := certstest.NewAuthority(t, "root")
	pair := authority.Issue(t, certstest.Localhost())
	dir := t.TempDir()
	s := accounts.Start(t, dir, "-operator", r.Operator(dir), "-c", config(t, dir,
		fmt.Sprintf("store { dir: jwts }\nhttp { tls { cert: %q, key: %q } }\n", pair.CertFile, pair.KeyFile)))
	if !strings.HasPrefix(s.URL, "https://") {
		t.Errorf("it is found at %s", s.URL)
	}
	posts(t, s, r.System, a)
	aborts(t, r.Config(s.Resolver()), "could not fetch")
	broker := start(t, r.Config(s.Resolver())+fmt.Sprintf("resolver_tls { ca_file: %q }\n", authority.File))
	enter(t, broker, a.User())

	secure := start(t, r.Memory(a)+"tls { "+pair.Fields()+" }\n")
	s = accounts.Start(t, dir, "-c", config(t, dir, fmt.Sprintf(
		"store { nsc: %q }\nnats { servers: [ %q ], usercredentials: %q, tls { root: %q } }\n",
		r.NSC(dir, a), "tls://"+secure.Addr(), r.System.User().Credentials(dir), authority.File)))
	s.WaitFor("Connected to NATS")
}

// exchanges does over NATS what resolvers do among themselves.
func exchanges(t *testing.T) {
	r := realm.New(t)
	a, b, forged := r.Account("A"), r.Account("B"), realm.New(t).Account("forged")
	broker := memory(t, r)
	admin := administrator(t, broker, r)
	s := kept(t, r, "-nats", broker.URL(""), "-creds", r.System.User().Credentials(t.TempDir()))
	s.WaitFor("Connected to NATS")
	posts(t, s, a)
	found := func() string {
		m, err := admin.Request(lookupOf(a), nil, natsgo.Patience)
		if err != nil {
			return err.Error()
		}
		return string(m.Data)
	}
	await(t, "the look-up", func() bool { return found() == a.JWT() })
	if got := pack(t, admin, nil); !slices.Equal(got, []string{a.Public + "|" + a.JWT()}) {
		t.Errorf("the pack: %q", got)
	}
	if got := pack(t, admin, hashOf(a.JWT())); len(got) != 0 {
		t.Errorf("the pack for the same hash: %q", got)
	}

	// The broker answers, too, so the one that says so is looked for.
	inbox := natsgo.Subscribe(t, admin, nats.NewInbox())
	for body, want := range map[string]string{
		b.JWT(): `"message":"Updated jwt"`, "trash": `"description":"jwt update resulted in error - `, forged.JWT(): "another account",
	} {
		if err := admin.PublishRequest("$SYS.ACCOUNT."+b.Public+".CLAIMS.UPDATE", inbox.Subject, []byte(body)); err != nil {
			t.Fatal(err)
		}
		for {
			m, err := inbox.NextMsg(natsgo.Patience)
			if err != nil {
				t.Fatalf("%s: %v", want, err)
			}
			if strings.Contains(string(m.Data), `"name":"trellis account-server"`) && strings.Contains(string(m.Data), want) {
				break
			}
		}
	}
	says(t, "published", s.Get(pageOf(b)), http.StatusOK, b.JWT())

	c := r.Account("C")
	if _, err := admin.QueueSubscribe("$SYS.REQ.CLAIMS.PACK", "responder", func(m *nats.Msg) {
		for _, line := range []string{c.Public + "|" + c.JWT(), forged.Public + "|" + forged.JWT(), a.Public + "|" + b.JWT(), "trash", ""} {
			if err := m.Respond([]byte(line)); err != nil {
				t.Error(err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	s.Expect(pageOf(c), http.StatusOK, c.JWT())
	s.WaitFor("is not trusted")
	says(t, "forged", s.Get(pageOf(forged)), http.StatusNotFound, "")
	says(t, "mixed up", s.Get(pageOf(a)), http.StatusOK, a.JWT())
}

func asksSigner(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	broker := memory(t, r)
	admin := administrator(t, broker, r)
	answers := make(chan string, 1)
	if _, err := admin.Subscribe("sign", func(m *nats.Msg) {
		if err := m.Respond([]byte(<-answers)); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, admin)
	dir := t.TempDir()
	s := accounts.Start(t, dir, "-operator", r.Operator(dir), "-nats", broker.URL(""), "-creds", r.System.User().Credentials(dir),
		"-c", config(t, dir, "store { dir: jwts }\nsignrequestsubject: sign\nsignrequesttimeout: 15000\n"))
	s.WaitFor("Connected to NATS")
	self := realm.Encode(t, a.Claims, a.Key)
	answers <- "wait for the boss"
	says(t, "pending", s.Post(pageOf(a), self), http.StatusAccepted, "wait for the boss")
	says(t, "pending", s.Get(pageOf(a)), http.StatusNotFound, "")
	answers <- a.JWT()
	says(t, "signed", s.Post(pageOf(a), self), http.StatusOK, "")
	says(t, "signed", s.Get(pageOf(a)), http.StatusOK, a.JWT())
	for what, answer := range map[string]string{"not signed": self, "another account": r.Account("B").JWT()} {
		answers <- answer
		says(t, what, s.Post(pageOf(a), self), http.StatusInternalServerError, "error signing JWT")
	}
	signing := a.SigningKey()
	posts(t, s, a)
	answers <- "later"
	says(t, "by a signing key", s.Post(pageOf(a), realm.Encode(t, a.Claims, signing)), http.StatusAccepted, "later")
	says(t, "by a key that is no signing key", s.Post(pageOf(a), realm.Encode(t, a.Claims, realm.NewKey(t, nkeys.CreateAccount))),
		http.StatusBadRequest, "Bad JWT Issuer in request")
}

func startsAgain(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	dir := t.TempDir()
	address := freeport.Addr(t)
	name := config(t, dir, "store { dir: one }\n")
	s := accounts.Start(t, dir, "-c", name, "-hp", address)
	says(t, "at first", s.Get(pageOf(a)), http.StatusNotFound, "")
	if err := os.Mkdir(filepath.Join(dir, "two"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "two"), a.Public+".jwt", a.JWT())
	for mistake, text := range map[string]string{
		"store { dir: 1 }": name + ":1:8: wrong type", "store { dir: two }, http { tls { cert: gone, key: gone } }": "http.tls", "store { dir: accounts.conf/x }": "directory of the JWTs",
	} {
		write(t, dir, name, mistake)
		s.Signal(syscall.SIGHUP)
		s.WaitForAt("ERR", "Reload failed, keeping the previous configuration: "+text)
		says(t, "after a mistake", s.Get(pageOf(a)), http.StatusNotFound, "")
	}
	write(t, dir, name, "store { dir: two }\n")
	s.Signal(syscall.SIGHUP)
	s.WaitFor("Serving 1 accounts")
	s.Expect(pageOf(a), http.StatusOK, a.JWT())
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func cleansUp(t *testing.T) {
	r := realm.New(t)
	a, ended := r.Account("A"), r.Account("ended")
	dir := t.TempDir()
	s := accounts.Start(t, dir, "-operator", r.Operator(dir), "-c", config(t, dir, "store { dir: jwts, cleanupinterval: 10 }\n"))
	posts(t, s, a)
	write(t, filepath.Join(dir, "jwts"), ended.Public+".jwt", expired(t, r, ended))
	s.WaitFor("The file of account " + ended.Public)
	s.Expect(pageOf(ended), http.StatusNotFound, "no matching account JWT\n")
	if _, err := os.Stat(filepath.Join(dir, "jwts", ended.Public+".jwt")); !os.IsNotExist(err) {
		t.Errorf("the file: %v", err)
	}
	says(t, "the other", s.Get(pageOf(a)), http.StatusOK, a.JWT())
	ended.Claims.Expires = 0
	says(t, "an older JWT", s.Post(pageOf(ended), ended.JWTAt(1)), http.StatusConflict, "older")
	says(t, "a newer JWT", s.Post(pageOf(ended), ended.JWTAt(time.Now().Unix())), http.StatusOK, "")
}

func allowsOrigins(t *testing.T) {
	s := accounts.Start(t, t.TempDir())
	if got := s.Get("/healthz", "Origin", "https://example.com").Header.Get("Access-Control-Allow-Origin"); got != "*" {
		t.Errorf("origin %q", got)
	}
	asked := s.Do(http.MethodOptions, "/jwt/v1/accounts/x", "", "Origin", "https://example.com",
		"Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "content-type, x-own")
	if asked.Status/100 != 2 || asked.Header.Get("Access-Control-Allow-Methods") != "GET, POST" || asked.Header.Get("Access-Control-Allow-Headers") != "content-type, x-own" {
		t.Errorf("%+v", asked)
	}
}

func refusesConfiguration(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"store { dirr: x }":                          `accounts.conf:1:8: unknown field "dirr"`,
		"http { port: 70000 }":                       "70000 is not a valid port",
		"http { tls { cert: x } }":                   "cert and key must be set together",
		"http { tls { cert: x, key: y } }":           "http.tls: open x",
		"nats { servers: [1] }":                      "a string",
		"http { readtimeout: soon }":                 "readtimeout is not a duration",
		"store { cleanupinterval: -1 }":              "cleanupinterval is not a duration",
		"maxreplicationpack: -1":                     "must not be negative",
		"operatorjwtpath: nowhere.jwt":               "nowhere.jwt",
		"systemaccountjwtpath: accounts.conf":        "system account: accounts.conf",
		"store { nsc: nowhere }":                     "directory of the JWTs",
		"nats { servers: x, usercredentials: gone }": "credentials for NATS",
	} {
		s := accounts.Launch(t, dir, "-c", config(t, dir, text))
		if code := s.Wait(); code != 1 || !strings.Contains(s.Stderr(), want) {
			t.Errorf("%s: exit code %d, want %q in:\n%s", text, code, want, s.Stderr())
		}
	}
}
