//go:debug x509usefallbackroots=1
package pgdsn_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// greeter admits every client, and reports the parameters that it got.
type greeter struct {
	port     int
	tls      *tls.Config
	received chan map[string]string
}

func startGreeter(t *testing.T, pair *certstest.Pair) *greeter {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	g := &greeter{port: listener.Addr().(*net.TCPAddr).Port, received: make(chan map[string]string, 1)}
	if pair != nil {
		certificate, err := tls.LoadX509KeyPair(pair.CertFile, pair.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		g.tls = &tls.Config{Certificates: []tls.Certificate{certificate}, MaxVersion: tls.VersionTLS12}
	}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			g.greet(c)
			c.Close()
		}
	}()
	return g
}

// greet ignores errors, which the client sees too.
func (g *greeter) greet(c net.Conn) {
	backend := pgproto3.NewBackend(c, c)
	message, _ := backend.ReceiveStartupMessage()
	switch message := message.(type) {
	case *pgproto3.SSLRequest:
		_, _ = c.Write([]byte("S"))
		g.greet(tls.Server(c, g.tls))
	case *pgproto3.StartupMessage:
		g.received <- message.Parameters
		backend.Send(&pgproto3.AuthenticationOk{})
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = backend.Flush()
		_, _ = backend.Receive()
	}
}

// connect returns the parameters that have reached the server.
func (g *greeter) connect(t *testing.T, settings string) (map[string]string, error) {
	t.Helper()
	config, err := pgdsn.Parse(fmt.Sprintf("port=%d user=app dbname=shop %s", g.port, settings))
	if err != nil {
		t.Fatal(err)
	}
	c, err := pgconn.ConnectConfig(t.Context(), &config.Config)
	if err != nil {
		return nil, err
	}
	defer c.Close(t.Context())
	return <-g.received, nil
}

func TestLibpqsOwnParametersDoNotReachTheServer(t *testing.T) {
	t.Parallel()
	g := startGreeter(t, nil)
	for settings, more := range map[string]map[string]string{
		"keepalives=1 keepalives_idle=30 keepalives_interval=10 keepalives_count=3": nil,
		"keepalives=0 keepalives_idle=''":                                           nil,
		"gssencmode=disable gsslib=gssapi gssdelegation=0":                          nil,
		"gssencmode=prefer sslcompression=0 requiressl=0 sslcrl=''":                 nil,
		"tcp_user_timeout=9000 load_balance_hosts=random":                           nil,
		"host=db.invalid hostaddr=127.0.0.1":                                        nil,

		"ssl_min_protocol_version=TLSv1.2 ssl_max_protocol_version=tlsv1.3": nil,

		"fallback_application_name=b":                    {"application_name": "b"},
		"application_name=a fallback_application_name=b": {"application_name": "a"},
		"client_encoding=auto":                           {"client_encoding": "UTF8"},
		"tcp_user_timeout=9s search_path=x":              {"tcp_user_timeout": "9s", "search_path": "x"},
	} {
		want := map[string]string{"user": "app", "database": "shop"}
		maps.Copy(want, more)
		got, err := g.connect(t, "host=127.0.0.1 sslmode=disable "+settings)
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: the server got %v, %v; want %v", settings, got, err, want)
		}
	}
}

func TestWhatCannotBeAppliedIsRefusedByName(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{
		"gssencmode=require", "gssencmode=yes", "gssdelegation=1", "requiressl=1", "sslcrl=revoked.pem",
		"requirepeer=postgres", "oauth_issuer=x", "keepalives=yes", "keepalives_idle=30s", "hostaddr=localhost",
		"hostaddr=127.0.0.1,127.0.0.2", "load_balance_hosts=on", "ssl_min_protocol_version=1.3",
		"ssl_max_protocol_version=TLSv1.1", "sslmode=on", "keepalives_idle=99999", "keepalives_count=500",
	} {
		name, _, _ := strings.Cut(setting, "=")
		if _, err := pgdsn.Parse("host=localhost " + setting); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestRandomOrderKeepsTheAttemptsOfAHostTogether(t *testing.T) {
	t.Parallel()
	first := make(map[string]bool)
	for len(first) < 3 {
		config, err := pgdsn.Parse("host=a,b,c sslmode=prefer load_balance_hosts=random")
		if err != nil {
			t.Fatal(err)
		}
		plain := config.Fallbacks[0]
		if len(config.Fallbacks) != 5 || config.TLSConfig == nil || plain.Host != config.Host || plain.TLSConfig != nil {
			t.Fatalf("%s is followed by %+v", config.Host, plain)
		}
		first[config.Host] = true
	}
}

func TestCertificateOfAnotherHostIsTrustedOnlyFromANamedAuthority(t *testing.T) {
	t.Setenv("HOME", t.TempDir()) // which may have a root certificate
	public := certstest.NewAuthority(t, "public")
	x509.SetFallbackRoots(public.Pool())
	g := startGreeter(t, public.Issue(t, certstest.Localhost()))
	named := fmt.Sprintf(" sslrootcert='%s'", strings.ReplaceAll(public.File, `\`, `\\`))
	for settings, trusted := range map[string]bool{
		"host=db.invalid sslmode=verify-ca":           false,
		"host=localhost sslmode=verify-ca":            true,
		"host=db.invalid sslmode=verify-ca" + named:   true,
		"host=db.invalid sslmode=verify-full" + named: false,

		"host=localhost sslmode=require ssl_min_protocol_version=TLSv1.3": false,
	} {
		if _, err := g.connect(t, "hostaddr=127.0.0.1 "+settings); (err == nil) != trusted {
			t.Errorf("%s: connecting ended with %v, want trusted = %t", settings, err, trusted)
		}
	}
}

const password = "hunter2hunter2"

var spellings = []string{
	"postgres://app:" + password + "@db:5432/shop?sslmode=require&keepalives=1",
	"postgres://db/shop?user=app&password=" + password + "&keepalives_idle=5",
	"host=db port=5432 password=" + password + " keepalives=1",
	"host=db password='" + password + "' sslmode=require",
}

func TestErrorAfterATypingMistakeLacksThePassword(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		dsn := rapid.SampledFrom(spellings).Draw(t, "dsn")
		for range rapid.IntRange(1, 3).Draw(t, "mistakes") {
			at := rapid.IntRange(0, len(dsn)-1).Draw(t, "at")
			dsn = dsn[:at] + rapid.SampledFrom([]string{"", " ", "@", ":", "/", "%", "'"}).Draw(t, "typed") + dsn[at+1:]
		}
		if _, err := pgdsn.Parse(dsn); err != nil && strings.Contains(err.Error(), "hunter") {
			t.Fatalf("%s: %v", dsn, err)
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, dsn := range spellings {
		f.Add(dsn)
	}
	f.Fuzz(func(t *testing.T, dsn string) {
		if strings.Contains(dsn, "file") || strings.Contains(dsn, "cert") || strings.Contains(dsn, "key") {
			return // it could name any file of the machine
		}
		config, err := pgdsn.Parse(dsn)
		if err != nil {
			return
		}
		for name := range config.RuntimeParams {
			if name == "keepalives" || name == "gssencmode" {
				t.Errorf("%s would be sent to the server", name)
			}
		}
	})
}
