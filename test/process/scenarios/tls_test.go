//go:build integration

package scenarios

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// install copies a certificate and its key into the directory, as NAME.pem and NAME.key, and the authority as ca.pem.
func install(t *testing.T, d *howto.Dir, name string, pair *certstest.Pair, ca *certstest.Authority) {
	t.Helper()
	files := map[string]string{name + ".pem": pair.CertFile, name + ".key": pair.KeyFile, "ca.pem": ca.File}
	for to, from := range files {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		d.Write(to, string(text))
	}
}

// patient lengthens the handshake timeout, which has no flag, for a server that is configured by flags.
func patient(o *server.Options) { o.Config = "tls { timeout: 30 }" }

func TestTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	local := certstest.Localhost()
	local.RSA = true
	pair := ca.Issue(t, local)
	t.Run("spec 10 scenario 7 TLS for clients and monitoring", func(t *testing.T) {
		doc := howto.Follow(t, 7)
		inBothForms(t, doc, func(t *testing.T, d *howto.Dir) {
			install(t, d, "server", pair, ca)
			s := d.Start("tls.conf")
			secured(t, s, ca)
			d.Run("trellis pub")
			d.Run("curl")
			s.Stop()

			client := ca.Client(nil)
			client.MaxVersion = tls.VersionTLS12
			for suites, want := range map[string]string{
				d.File("suites"): "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
				`cipher_suites: ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"]`: "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
			} {
				s := d.Start("tls.conf", d.Replace("tls {", "tls {\n"+suites))
				if got := tls.CipherSuiteName(wire.Open(t, s.Addr()).Secure(client).CipherSuite); got != want {
					t.Errorf("the suite is %s, want %s", got, want)
				}
				old := client.Clone()
				old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
				_ = wire.Open(t, s.Addr()).ExpectRefusal(old)
				s.Kill()
			}
		})
		d := doc.Dir(t)
		install(t, d, "server", pair, ca)
		d.Fails("--tlscert=server.pem")
		s := d.Start("--tlskey=server.key", patient)
		natsgo.Flush(t, natsgo.Connect(t, "tls://"+s.Addr(), nats.Secure(ca.Client(nil))))
	})
}

// secured looks at a server of the sample like its clients, its monitor and its operator.
func secured(t *testing.T, s *server.Server, ca *certstest.Authority) {
	natsgo.Flush(t, natsgo.Connect(t, "tls://derek:T0pS3cr3t@"+s.Addr(), nats.Secure(ca.Client(nil))))
	for _, text := range []string{"Starting TLS client connection handshake", "TLS handshake complete", "TLS version 1.3, cipher suite TLS_"} {
		s.WaitForAt("DBG", text)
	}
	stranger := nats.Secure(certstest.NewAuthority(t, "stranger").Client(nil))
	if _, err := nats.Connect("tls://derek:T0pS3cr3t@"+s.Addr(), stranger, nats.Timeout(natsgo.Patience)); err == nil {
		t.Error("a client that trusts somebody else connected")
	}
	s.WaitForAt("ERR", "TLS handshake error: remote error: tls: bad certificate")
	plain := wire.Open(t, s.Addr())
	plain.Send(login("derek", "T0pS3cr3t"))
	plain.ExpectClosed()

	var order []string
	for _, line := range s.Log() {
		for _, text := range []string{"Listening for client connections", "TLS required for client connections", "Server is ready"} {
			if strings.HasPrefix(line.Text, text) {
				order = append(order, text)
			}
		}
	}
	if strings.Join(order, ", ") != "Listening for client connections, TLS required for client connections, Server is ready" {
		t.Errorf("the lines come as %q", order)
	}

	const starting = "Starting https monitor on "
	varz := document(t, "https://"+strings.TrimPrefix(s.WaitFor(starting).Text, starting)+"/varz", ca.Client(nil))
	if varz["tls_required"] != true || varz["ssl_required"] != true || varz["tls_verify"] == true {
		t.Errorf("varz has tls_required %v, ssl_required %v, tls_verify %v", varz["tls_required"], varz["ssl_required"], varz["tls_verify"])
	}
}

// document reads a JSON document of the monitor.
func document(t *testing.T, url string, config *tls.Config) map[string]any {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: config}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: wire.Patience}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	raw, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v", url, response.Status, err)
	}
	var d map[string]any
	if err := json.Unmarshal(raw, &d); err != nil {
		t.Fatal(err)
	}
	return d
}

func TestClientCertificates(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	ca, other := certstest.NewAuthority(t, "root"), certstest.NewAuthority(t, "other")
	leafA := certstest.Localhost()
	leafA.Emails = []string{"derek@example.com"}
	a, e := ca.Issue(t, leafA), other.Issue(t, leafA)
	b := ca.Issue(t, certstest.Named("CN=example.com", "OU=CNCF"))
	c := ca.Issue(t, certstest.Leaf{Emails: []string{"other@example.com", "derek@example.com"}})
	d := ca.Issue(t, certstest.Named("CN=nobody", "OU=CNCF"))
	pair := ca.Issue(t, certstest.Localhost())
	t.Run("spec 10 scenario 8 client certificates mapped to users", func(t *testing.T) {
		doc := howto.Follow(t, 8)
		verified := func(t *testing.T, s *server.Server) {
			wire.ReadySecure(t, s.Addr(), ca.Client(a))
			_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(e))
			_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(nil))
			// The client may hear of it before the monitor does.
			closed := connections(t, s, "?state=closed")
			for began := time.Now(); len(closed) < 2 && time.Since(began) < wire.Patience; {
				closed = connections(t, s, "?state=closed")
			}
			if len(closed) != 2 {
				t.Errorf("%d connections were closed", len(closed))
			}
			for _, connection := range closed {
				if connection["reason"] != "TLS Handshake Failure" {
					t.Errorf("a connection was closed for %v", connection["reason"])
				}
			}
		}
		inBothForms(t, doc, func(t *testing.T, dir *howto.Dir) {
			install(t, dir, "server", pair, ca)
			verified(t, dir.Start("verify.conf"))
		})
		dir := doc.Dir(t)
		install(t, dir, "server", pair, ca)
		verified(t, dir.Start("--tlsverify", patient))
		everywhere(t, doc, []string{"userpass"}, func(t *testing.T, dir *howto.Dir) {
			install(t, dir, "server", pair, ca)
			s := dir.Start("verify.conf", dir.Replace("tls {", "authorization { user: derek, password: other }\ntls {"))
			unknown := wire.OpenSecure(t, s.Addr(), ca.Client(a))
			unknown.Send(wire.Login())
			unknown.ExpectFatal(notAuthorized)
			wire.ReadySecure(t, s.Addr(), ca.Client(a), `"user":"derek","pass":"other"`)
		})
		everywhere(t, doc, []string{"tlsmap", "userpass"}, func(t *testing.T, dir *howto.Dir) {
			install(t, dir, "server", pair, ca)
			install(t, dir, "derek", a, ca)
			s := dir.Start("map.conf")
			dir.Run("trellis pub")
			for _, test := range []struct {
				name        string
				pair        *certstest.Pair
				user        string
				may, mayNot string
			}{
				{"A", a, "derek@example.com", "foo", "bar"},
				{"B", b, "CN=example.com,OU=CNCF", "bar", "foo"},
				{"C", c, "derek@example.com", "foo", "bar"},
			} {
				conn := wire.ReadySecure(t, s.Addr(), ca.Client(test.pair), fmt.Sprintf(`"name":%q`, test.name))
				conn.Send(wire.Pub(test.may, "x"))
				conn.Sync()
				conn.Send(wire.Pub(test.mayNot, "x"))
				conn.ExpectErr(fmt.Sprintf("Permissions Violation for Publish to %q", test.mayNot))
				open := connections(t, s, "?auth=1")
				i := slices.IndexFunc(open, func(connection map[string]any) bool { return connection["name"] == test.name })
				if i < 0 || open[i]["authorized_user"] != test.user {
					t.Errorf("%s: connz shows %v", test.name, open)
				}
			}
			nobody := wire.OpenSecure(t, s.Addr(), ca.Client(d))
			nobody.Send(wire.Login())
			nobody.ExpectFatal(notAuthorized)
			_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(e))
		})
	})
}

// connections are those that connz lists.
func connections(t *testing.T, s *server.Server, query string) []map[string]any {
	t.Helper()
	const starting = "Starting http monitor on "
	d := document(t, "http://"+strings.TrimPrefix(s.WaitFor(starting).Text, starting)+"/connz"+query, nil)
	var list []map[string]any
	for _, item := range d["connections"].([]any) {
		list = append(list, item.(map[string]any))
	}
	return list
}
