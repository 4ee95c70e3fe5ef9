//go:build integration && unix

package auth

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/accounts"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// pageOf is where the account server serves an account.
func pageOf(a *realm.Account) string { return "/jwt/v1/accounts/" + a.Public }

// kept runs an account server with a directory of its own.
func kept(t *testing.T, r *realm.Realm, args ...string) *accounts.Server {
	t.Helper()
	dir := t.TempDir()
	return accounts.Start(t, dir, append([]string{"-dir", "jwts", "-operator", r.Operator(dir)}, args...)...)
}

// posts stores accounts.
func posts(t *testing.T, s *accounts.Server, all ...*realm.Account) {
	t.Helper()
	for _, a := range all {
		if got := s.Post(pageOf(a), a.JWT()); got.Status != http.StatusOK || got.Body != "" {
			t.Fatalf("posting %s: %d %s", a.Claims.Name, got.Status, got.Body)
		}
	}
}

// says expects an answer with this status and text.
func says(t *testing.T, what string, got accounts.Answer, status int, text string) {
	t.Helper()
	if got.Status != status || !strings.Contains(got.Body, text) {
		t.Errorf("%s: %d %q, want %d %q", what, got.Status, got.Body, status, text)
	}
}

func TestAccountServer(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #131 base URL and unknown accounts", servesBase},
		{"spec 03 #132 account JWTs are served with an ETag", servesAccounts},
		{"spec 03 #133 posted accounts are validated and announced", takesAccounts},
		{"spec 03 #134 operator and pack and query forms", servesForms},
		{"activations", servesActivations},
		{"what is no JWT of the operator", refusesPosts},
		{"a directory that cannot be written", cannotSave},
		{"read-only", refusesAllPosts},
		{"files that somebody else writes", watchesFiles},
		{"shards", shards},
		{"a primary", copiesPrimary},
		{"TLS", servesTLS},
		{"among resolvers", exchanges},
		{"a signing service", asksSigner},
		{"SIGHUP", startsAgain},
		{"removal of what has expired", cleansUp},
		{"other origins", allowsOrigins},
		{"mistakes in the configuration", refusesConfiguration},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

func servesBase(t *testing.T) {
	r := realm.New(t)
	s := kept(t, r)
	for _, path := range []string{"/jwt/v1/accounts/", "/jwt/v1/accounts"} {
		got := s.Get(path)
		if got.Status != http.StatusOK || got.Body != "" {
			t.Errorf("%s: %d %q", path, got.Status, got.Body)
		}
		for name, want := range map[string]string{
			"Cache-Control": "no-cache, no-store, must-revalidate", "Pragma": "no-cache", "Expires": "0",
		} {
			if got.Header.Get(name) != want {
				t.Errorf("%s: %s is %q", path, name, got.Header.Get(name))
			}
		}
	}
	for _, key := range []string{r.Account("unknown").Public, "trash", "..%2f..%2fetc%2fpasswd"} {
		says(t, key, s.Get("/jwt/v1/accounts/"+key), http.StatusNotFound, "no matching account JWT")
	}
	says(t, "health", s.Get("/healthz"), http.StatusOK, "ok")
	says(t, "help", s.Get("/jwt/v1/help"), http.StatusOK, "GET /jwt/v1/accounts/<public key>")
	says(t, "another path", s.Get("/jwt/v2/accounts/"), http.StatusNotFound, "")
	for _, path := range []string{"/jwt/v1/accounts/", "/jwt/v1/pack", "/jwt/v1/operator", "/healthz", "/jwt/v1/help"} {
		says(t, "POST "+path, s.Post(path, ""), http.StatusMethodNotAllowed, "")
	}
	says(t, "DELETE", s.Do(http.MethodDelete, "/jwt/v1/accounts/x", ""), http.StatusMethodNotAllowed, "")
}

func servesAccounts(t *testing.T) {
	r := realm.New(t)
	a, ending := r.Account("A"), r.Account("ending")
	ending.Claims.Expires = time.Now().Add(time.Hour).Unix()
	s := kept(t, r)
	posts(t, s, a, ending)
	decoded, err := jwt.DecodeAccountClaims(a.JWT())
	if err != nil {
		t.Fatal(err)
	}
	tag := strconv.Quote(decoded.ID)
	got := s.Get(pageOf(a))
	if got.Status != http.StatusOK || got.Body != a.JWT() || got.Header.Get("Etag") != tag || got.Header.Get("Content-Type") != "application/jwt" {
		t.Errorf("%+v", got)
	}
	ages := regexp.MustCompile(`^max-age=(\d+), stale-while-revalidate=3600, stale-if-error=3600$`)
	for account, atMost := range map[*realm.Account]int{a: 300, ending: 3600} {
		header := s.Get(pageOf(account)).Header.Get("Cache-Control")
		match := ages.FindStringSubmatch(header)
		if match == nil {
			t.Fatalf("Cache-Control: %s", header)
		}
		if age, err := strconv.Atoi(match[1]); err != nil || age <= 0 || age > atMost {
			t.Errorf("%s may be kept for %s s", account.Claims.Name, match[1])
		}
	}
	for header, want := range map[string]int{
		tag: http.StatusNotModified, `"other", ` + tag: http.StatusNotModified, "W/" + tag: http.StatusNotModified, `"other"`: http.StatusOK,
	} {
		got := s.Get(pageOf(a), "If-None-Match", header)
		if got.Status != want || want == http.StatusNotModified && got.Body != "" {
			t.Errorf("If-None-Match: %s: %d %q", header, got.Status, got.Body)
		}
	}
	// The jti is that of all claims of one account within a second.
	await(t, "another second", func() bool { return time.Now().Unix() > decoded.IssuedAt })
	a.Claims.Tags.Add("changed")
	posts(t, s, a)
	if got := s.Get(pageOf(a), "If-None-Match", tag); got.Status != http.StatusOK || got.Body != a.JWT() {
		t.Errorf("after a change: %d %s", got.Status, got.Body)
	}
	file, err := os.ReadFile(s.Path(filepath.Join("jwts", a.Public+".jwt")))
	if err != nil || string(file) != a.JWT() {
		t.Errorf("%v, %s", err, file)
	}
	s.Kill()
	s = accounts.Start(t, filepath.Dir(s.Path("x")), "-dir", "jwts")
	says(t, "after a crash", s.Get(pageOf(a)), http.StatusOK, a.JWT())
}

// A broker with a URL resolver takes accounts from the server, and is told by it.
func takesAccounts(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	dir := t.TempDir()
	address := freeport.Addr(t)
	args := []string{"-dir", "jwts", "-operator", r.Operator(dir), "-nats", "nats://" + address, "-creds", r.System.User().Credentials(dir)}
	s := accounts.Start(t, dir, args...)
	posts(t, s, r.System, a)
	broker := server.Start(t, server.Options{Config: r.Config(s.Resolver()), Listen: address})
	s.WaitFor("Connected to NATS")
	told := natsgo.Subscribe(t, administrator(t, broker, r), "$SYS.ACCOUNT.*.CLAIMS.UPDATE")
	live := enter(t, broker, a.User())
	a.Claims.Revoke(jwt.All)
	posts(t, s, a)
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
	live.ExpectFatal("User Authentication Revoked")

	// What somebody else publishes is stored, if it can be trusted.
	admin := administrator(t, broker, r)
	a.Claims.Tags.Add("published")
	natsgo.Publish(t, admin, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
	s.Expect(pageOf(a), http.StatusOK, a.JWT())
	forged := realm.New(t).Account("forged")
	natsgo.Publish(t, admin, "$SYS.ACCOUNT."+forged.Public+".CLAIMS.UPDATE", forged.JWT())
	natsgo.Publish(t, admin, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", r.System.JWT())
	natsgo.Flush(t, admin)
	s.WaitFor("is not trusted")
	s.WaitFor("the JWT belongs to another account")
	says(t, "forged", s.Get(pageOf(forged)), http.StatusNotFound, "")
	says(t, "mixed up", s.Get(pageOf(a)), http.StatusOK, a.JWT())

	// The broker comes back, and the connection with it.
	broker.Kill()
	s.WaitFor("Disconnected from NATS")
	broker = server.Start(t, server.Options{Config: r.Config(s.Resolver()), Listen: address})
	s.WaitFor("Reconnected to NATS")
	told = natsgo.Subscribe(t, administrator(t, broker, r), "$SYS.ACCOUNT.*.CLAIMS.UPDATE")
	posts(t, s, a)
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
}

func servesForms(t *testing.T) {
	r := realm.New(t)
	exporter, importer, ended := r.Account("exporter"), r.Account("importer"), r.Account("ended")
	activation := activationOf(t, exporter, importer, "private.*")
	importer.Claims.Imports.Add(&jwt.Import{Name: "p", Subject: "private.*", Account: exporter.Public, Token: activation, Type: jwt.Stream})
	dir := t.TempDir()
	s := accounts.Start(t, dir, "-dir", "jwts", "-operator", r.Operator(dir), "-c", config(t, dir, `
		systemaccountjwtpath: system.jwt
		maxreplicationpack: 3
	`, "system.jwt", r.System.JWT()))
	posts(t, s, exporter, importer)
	write(t, filepath.Join(dir, "jwts"), ended.Public+".jwt", expired(t, r, ended))
	s.WaitFor("The file of account " + ended.Public)

	operator := s.Get("/jwt/v1/operator")
	if operator.Body != r.JWT || operator.Header.Get("Content-Type") != "application/jwt" {
		t.Errorf("operator: %+v", operator)
	}
	without := accounts.Start(t, t.TempDir())
	says(t, "without an operator", without.Get("/jwt/v1/operator"), http.StatusNotFound, "")
	says(t, "without an operator", without.Post(pageOf(exporter), exporter.JWT()), http.StatusMethodNotAllowed, "without an operator")
	says(t, "the system account", s.Get(pageOf(r.System)), http.StatusOK, r.System.JWT())

	lines := []string{exporter.Public + "|" + exporter.JWT(), importer.Public + "|" + importer.JWT(), ended.Public + "|" + expired(t, r, ended)}
	slices.Sort(lines)
	for max, want := range map[string][]string{"": lines, "?max=3": lines, "?max=1": lines[:1], "?max=0": nil} {
		got := s.Get("/jwt/v1/pack" + max)
		if got.Status != http.StatusOK || got.Body != strings.Join(want, "\n") || !strings.HasPrefix(got.Header.Get("Content-Type"), "text/plain") {
			t.Errorf("pack%s: %d\n%s", max, got.Status, got.Body)
		}
	}
	says(t, "pack", s.Get("/jwt/v1/pack?max=x"), http.StatusBadRequest, `bad max parameter "x"`)
	says(t, "pack", s.Get("/jwt/v1/pack?max=-1"), http.StatusBadRequest, `bad max parameter "-1"`)
	says(t, "pack", s.Get("/jwt/v1/pack?max=4"), http.StatusBadRequest, `bad max parameter "4", no more than 3 are allowed`)

	if text := s.Get(pageOf(importer) + "?text=true"); text.Body != importer.JWT() || !strings.HasPrefix(text.Header.Get("Content-Type"), "text/plain") {
		t.Errorf("text: %+v", text)
	}
	readable := s.Get(pageOf(importer) + "?decode=true")
	parts := strings.Split(readable.Body, "\n\n")
	if len(parts) != 3 || !strings.HasPrefix(readable.Header.Get("Content-Type"), "text/plain") {
		t.Fatalf("decode: %+v", readable)
	}
	today := time.Now().UTC().Format("2006-01-02")
	for i, want := range []string{`"alg": "ed25519-nkey"`, `"name": "importer"`, strings.Split(importer.JWT(), ".")[2]} {
		if !strings.Contains(parts[i], want) {
			t.Errorf("part %d has no %q:\n%s", i, want, parts[i])
		}
	}
	if n := strings.Count(parts[1], "("+today+")"); n != 2 || !strings.Contains(parts[1], `"iss": "`+exporter.Public) {
		t.Errorf("the activation is not readable, %d dates:\n%s", n, parts[1])
	}
	says(t, "check", s.Get(pageOf(ended)+"?check=true"), http.StatusNotFound, "")
	says(t, "no check", s.Get(pageOf(ended)), http.StatusOK, "")
	if age := s.Get(pageOf(ended)).Header.Get("Cache-Control"); !strings.HasPrefix(age, "max-age=0,") {
		t.Errorf("what has expired: %s", age)
	}
	says(t, "check", s.Get(pageOf(exporter)+"?check=true"), http.StatusOK, exporter.JWT())
	says(t, "notify without NATS", s.Get(pageOf(exporter)+"?notify=true"), http.StatusOK, exporter.JWT())
	says(t, "jti", s.Get(pageOf(exporter)+"?jti=x"), http.StatusNotImplemented, "lookup by jti is no longer supported")

	notifies(t)
}

// notifies asks for a notification where there is somebody to be told.
func notifies(t *testing.T) {
	r := realm.New(t)
	a := r.Account("A")
	broker := memory(t, r, a)
	dir := t.TempDir()
	s := accounts.Start(t, dir, "-nsc", r.NSC(dir, a), "-nats", broker.URL(""), "-creds", r.System.User().Credentials(dir))
	s.WaitFor("Connected to NATS")
	told := natsgo.Subscribe(t, administrator(t, broker, r), "$SYS.ACCOUNT.*.CLAIMS.>")
	says(t, "notify", s.Get(pageOf(a)+"?notify=true"), http.StatusOK, a.JWT())
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
}

// config writes a configuration and other files, by name and text, and returns the name.
func config(t *testing.T, dir, text string, files ...string) string {
	t.Helper()
	write(t, dir, "accounts.conf", text)
	for i := 0; i+1 < len(files); i += 2 {
		write(t, dir, files[i], files[i+1])
	}
	return "accounts.conf"
}

// expired is the account's JWT, over since a minute.
func expired(t *testing.T, r *realm.Realm, a *realm.Account) string {
	t.Helper()
	if a.Claims.Expires == 0 {
		a.Claims.Expires = time.Now().Add(-time.Minute).Unix()
	}
	return a.JWT()
}

func activationOf(t *testing.T, exporter, importer *realm.Account, subject string) string {
	t.Helper()
	claims := jwt.NewActivationClaims(importer.Public)
	claims.ImportSubject, claims.ImportType = jwt.Subject(subject), jwt.Stream
	return realm.Encode(t, claims, exporter.Key)
}

func servesActivations(t *testing.T) {
	r := realm.New(t)
	exporter, importer := r.Account("exporter"), r.Account("importer")
	dir := t.TempDir()
	broker := memory(t, r, exporter, importer)
	s := accounts.Start(t, dir, "-dir", "jwts", "-operator", r.Operator(dir), "-nats", broker.URL(""), "-creds", r.System.User().Credentials(dir))
	s.WaitFor("Connected to NATS")
	admin := administrator(t, broker, r)
	told := natsgo.Subscribe(t, admin, "$SYS.ACCOUNT.*.CLAIMS.ACTIVATE.*")
	posts(t, s, exporter)
	token := activationOf(t, exporter, importer, "private.*.x")
	claims, err := jwt.DecodeActivationClaims(token)
	if err != nil {
		t.Fatal(err)
	}
	hash, err := claims.HashID()
	if err != nil {
		t.Fatal(err)
	}
	const pages = "/jwt/v1/activations/"
	says(t, "before", s.Get(pages+hash), http.StatusNotFound, "no matching activation JWT")
	says(t, "post", s.Post("/jwt/v1/activations", token), http.StatusOK, "")
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+exporter.Public+".CLAIMS.ACTIVATE."+hash, token)
	got := s.Get(pages + hash)
	if got.Body != token || got.Header.Get("Etag") != strconv.Quote(claims.ID) || got.Header.Get("Content-Type") != "application/jwt" {
		t.Errorf("%+v", got)
	}
	if got := s.Get(pages+hash, "If-None-Match", strconv.Quote(claims.ID)); got.Status != http.StatusNotModified {
		t.Errorf("If-None-Match: %d", got.Status)
	}
	says(t, "decode", s.Get(pages+hash+"?decode=true"), http.StatusOK, `"subject": "private.*.x"`)
	says(t, "notify", s.Get(pages+hash+"?notify=true"), http.StatusOK, token)
	natsgo.Expect(t, told, "$SYS.ACCOUNT."+exporter.Public+".CLAIMS.ACTIVATE."+hash, token)
	for _, name := range []string{"..%2foperator", exporter.Public, strings.ToLower(hash), "x"} {
		says(t, name, s.Get(pages+name), http.StatusNotFound, "no matching activation JWT")
	}
	for body, text := range map[string]string{
		"":             "bad activation JWT in request",
		"trash":        "bad activation JWT in request",
		token[:80]:     "bad activation JWT in request",
		exporter.JWT(): "bad activation JWT in request",
		activationOf(t, realm.New(t).Account("X"), importer, "a"):                                        "untrusted activation JWT Issuer in request",
		realm.Encode(t, jwt.NewActivationClaims(importer.Public), realm.NewKey(t, nkeys.CreateOperator)): "untrusted activation JWT Issuer in request",
		realm.Encode(t, jwt.NewActivationClaims(importer.Public), exporter.Key):                          "it is invalid",
	} {
		says(t, "posting", s.Post("/jwt/v1/activations", body), http.StatusBadRequest, text)
	}

	// And one that somebody else publishes.
	other := activationOf(t, exporter, importer, "other")
	natsgo.Publish(t, admin, "$SYS.ACCOUNT."+exporter.Public+".CLAIMS.ACTIVATE.x", other)
	if claims, err = jwt.DecodeActivationClaims(other); err == nil {
		hash, err = claims.HashID()
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Expect(pages+hash, http.StatusOK, other)
}
