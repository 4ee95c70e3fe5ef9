package scenarios

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/natsgo"
	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/wire"
)

var tlsFile = file{name: "tls",
	conf: `# tls.conf
listen: 127.0.0.1:-1
https_port: -1
tls {
  cert_file: "@CERT@"
  key_file:  "@KEY@"
  timeout: 2
  @MORE@
}
authorization { user: derek, password: "@HASH@", timeout: 1 }
`, toml: `# tls.toml
listen = "127.0.0.1:-1"
https_port = -1
[tls]
cert_file = "@CERT@"
key_file = "@KEY@"
timeout = 2
@MORETOML@
[authorization]
user = "derek"
password = "@HASH@"
timeout = 1
`}

// keys puts the files of a pair into a configuration.
func (f file) keys(p *certstest.Pair) file {
	return f.with("@CERT@", p.CertFile).with("@KEY@", p.KeyFile)
}

// fields puts more fields into the tls block; lists are written the same in both forms.
func (f file) fields(name, value string) file {
	text, textTOML := "", ""
	if name != "" {
		text, textTOML = name+": "+value, name+" = "+value
	}
	return f.with("@MORETOML@", textTOML).with("@MORE@", text)
}

func TestTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	local := certstest.Localhost()
	local.RSA = true
	pair := ca.Issue(t, local)
	sample := tlsFile.keys(pair).with("@HASH@", hash(t, "T0pS3cr3t"))
	t.Run("spec 10 scenario 7 TLS for clients and monitoring", func(t *testing.T) {
		sample.fields("", "").in(t, func(t *testing.T, o server.Options) {
			o.Listen, o.Args = "none", []string{"-D"}
			secured(t, server.Start(t, o), ca)
		})
		flags := []string{"--tls", "--tlscert=" + pair.CertFile}
		s := server.Start(t, server.Options{Args: append(flags, "--tlskey="+pair.KeyFile)})
		natsgo.Flush(t, natsgo.Connect(t, "tls://"+s.Addr(), nats.Secure(ca.Client(nil))))
		fails(t, server.Options{Args: flags}, "TLS Server private key must be present and valid")

		suites := `["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"]`
		sample.fields("cipher_suites", suites).in(t, func(t *testing.T, o server.Options) {
			o.Listen = "none"
			s := server.Start(t, o)
			client := ca.Client(nil)
			client.MaxVersion = tls.VersionTLS12
			state := wire.Open(t, s.Addr()).Secure(client)
			if got := tls.CipherSuiteName(state.CipherSuite); got != "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384" {
				t.Errorf("the suite is %s", got)
			}
			client.MinVersion, client.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
			_ = wire.Open(t, s.Addr()).ExpectRefusal(client)
		})
		sample.fields("cipher_suites", `["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"]`).in(t, func(t *testing.T, o server.Options) {
			o.Listen = "none"
			client := ca.Client(nil)
			client.MaxVersion = tls.VersionTLS12
			state := wire.Open(t, server.Start(t, o).Addr()).Secure(client)
			if got := tls.CipherSuiteName(state.CipherSuite); got != "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256" {
				t.Errorf("the suite is %s", got)
			}
		})
	})
}

// secured looks at a server of the sample like its clients, its monitor and its operator.
func secured(t *testing.T, s *server.Server, ca *certstest.Authority) {
	natsgo.Flush(t, natsgo.Connect(t, "tls://derek:T0pS3cr3t@"+s.Addr(), nats.Secure(ca.Client(nil))))
	for _, text := range []string{"Starting TLS client connection handshake", "TLS handshake complete", "TLS version 1.3, cipher suite TLS_"} {
		s.WaitForAt("DBG", text)
	}
	stranger := certstest.NewAuthority(t, "stranger")
	if _, err := nats.Connect("tls://derek:T0pS3cr3t@"+s.Addr(), nats.Secure(stranger.Client(nil))); err == nil {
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

var verifyFile = file{name: "verify",
	conf: `# verify.conf
http_port: -1
tls {
  cert_file: "@CERT@"
  key_file:  "@KEY@"
  ca_file:   "@CA@"
  verify: true
}
`, toml: `# verify.toml
http_port = -1
[tls]
cert_file = "@CERT@"
key_file = "@KEY@"
ca_file = "@CA@"
verify = true
`}

var mapFile = file{name: "map",
	conf: `# map.conf
http_port: -1
tls {
  cert_file: "@CERT@"
  key_file:  "@KEY@"
  ca_file:   "@CA@"
  verify_and_map: true
}
authorization {
  users = [
    {user: "derek@nats.io",          permissions: { publish: "foo" }}
    {user: "CN=example.com,OU=CNCF", permissions: { publish: "bar" }}
  ]
}
`, toml: `# map.toml
http_port = -1
[tls]
cert_file = "@CERT@"
key_file = "@KEY@"
ca_file = "@CA@"
verify_and_map = true
[authorization]
users = [
  {user = "derek@nats.io", permissions = {publish = "foo"}},
  {user = "CN=example.com,OU=CNCF", permissions = {publish = "bar"}},
]
`}

func TestClientCertificates(t *testing.T) {
	t.Parallel()
	ca, other := certstest.NewAuthority(t, "root"), certstest.NewAuthority(t, "other")
	leafA := certstest.Localhost()
	leafA.Emails = []string{"derek@nats.io"}
	a, e := ca.Issue(t, leafA), other.Issue(t, leafA)
	b := ca.Issue(t, certstest.Named("CN=example.com", "OU=CNCF"))
	c := ca.Issue(t, certstest.Leaf{Emails: []string{"other@nats.io", "derek@nats.io"}})
	d := ca.Issue(t, certstest.Named("CN=nobody", "OU=CNCF"))
	files := func(f file) file { return f.keys(ca.Issue(t, certstest.Localhost())).with("@CA@", ca.File) }
	t.Run("spec 10 scenario 8 client certificates mapped to users", func(t *testing.T) {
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
		files(verifyFile).in(t, func(t *testing.T, o server.Options) { verified(t, server.Start(t, o)) })
		pair := ca.Issue(t, certstest.Localhost())
		flags := []string{"-m", "-1", "--tlsverify", "--tlscert=" + pair.CertFile, "--tlskey=" + pair.KeyFile, "--tlscacert=" + ca.File}
		verified(t, server.Start(t, server.Options{Args: flags}))
		verifyFile := files(verifyFile)
		verifyFile.conf += "authorization { user: derek, password: other }\n"
		verifyFile.toml += "[authorization]\nuser = \"derek\"\npassword = \"other\"\n"
		verifyFile.everywhere(t, []string{"userpass"}, func(t *testing.T, o server.Options) {
			s := server.Start(t, o)
			unknown := wire.OpenSecure(t, s.Addr(), ca.Client(a))
			unknown.Send(wire.Login())
			unknown.ExpectFatal(notAuthorized)
			wire.ReadySecure(t, s.Addr(), ca.Client(a), `"user":"derek","pass":"other"`)
		})
		files(mapFile).everywhere(t, []string{"tlsmap", "userpass"}, func(t *testing.T, o server.Options) {
			s := server.Start(t, o)
			for _, test := range []struct {
				name        string
				pair        *certstest.Pair
				user        string
				may, mayNot string
			}{
				{"A", a, "derek@nats.io", "foo", "bar"},
				{"B", b, "CN=example.com,OU=CNCF", "bar", "foo"},
				{"C", c, "derek@nats.io", "foo", "bar"},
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
