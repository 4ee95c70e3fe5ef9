//go:build integration && unix

package configuration

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// succeeds has the server go over to a configuration.
func succeeds(t *testing.T, s *server.Server, config string) {
	t.Helper()
	if line := s.Reload(config); line.Level != "INF" {
		t.Fatalf("the reload of\n%s\nlogged %q", config, line.Text)
	}
}

// shown is the serial number of the certificate that new connections see.
func shown(t *testing.T, s *server.Server, ca *certstest.Authority) string {
	t.Helper()
	c := wire.Open(t, s.Addr())
	defer c.Close()
	return c.Secure(ca.Client(nil)).PeerCertificates[0].SerialNumber.String()
}

func TestTLSReload(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	serial := func(p *certstest.Pair) string { return p.Certificate.Leaf.SerialNumber.String() }
	t.Run("spec 02 #111 reload replaces TLS settings for new connections", func(t *testing.T) {
		pair := ca.Issue(t, certstest.Localhost())
		config := tlsBlock(pair, ca, "")
		s := server.Start(t, server.Options{Config: config})
		early := wire.ReadySecure(t, s.Addr(), ca.Client(nil))
		before := serial(pair)
		if got := shown(t, s, ca); got != before {
			t.Fatalf("shows %s, want %s", got, before)
		}
		// Other contents of the same files.
		pair.Renew(t, ca.Issue(t, certstest.Localhost()))
		succeeds(t, s, config)
		s.WaitForAt("INF", "Reloaded: tls = enabled")
		if got := shown(t, s, ca); got != serial(pair) {
			t.Errorf("after the renewal shows %s, want %s", got, serial(pair))
		}
		// Other files.
		other := ca.Issue(t, certstest.Localhost())
		succeeds(t, s, tlsBlock(other, ca, "timeout: 3"))
		s.WaitForAt("INF", "Reloaded: tls timeout = 3")
		if got := shown(t, s, ca); got != serial(other) {
			t.Errorf("with other files shows %s, want %s", got, serial(other))
		}
		// Files that cannot be: nothing changes.
		for _, broken := range []string{
			fmt.Sprintf("tls { cert_file: %q, key_file: %q }", pair.CertFile, other.KeyFile),
			tlsBlock(pair, ca, "verify_and_map: true"),
			"ocsp { mode: always }\n" + tlsBlock(pair, ca, ""),
			tlsBlock(pair, ca, "") + "allow_non_tls: true",
			tlsBlock(pair, ca, "connection_rate_limit: 5"),
		} {
			if line := s.Reload(broken); line.Level != "ERR" {
				t.Errorf("the reload of\n%s\nlogged %q", broken, line.Text)
			}
			if got := shown(t, s, ca); got != serial(other) {
				t.Errorf("after a refused reload shows %s, want %s", got, serial(other))
			}
		}
		// Off and on.
		succeeds(t, s, "max_payload: 1000")
		s.WaitForAt("INF", "Reloaded: tls = disabled")
		wire.Ready(t, s.Addr())
		succeeds(t, s, config)
		if got := shown(t, s, ca); got != serial(pair) {
			t.Errorf("switched on again shows %s, want %s", got, serial(pair))
		}
		// Other authorities for clients.
		stranger := certstest.NewAuthority(t, "other")
		succeeds(t, s, tlsBlock(pair, stranger, "verify: true"))
		wire.ReadySecure(t, s.Addr(), ca.Client(stranger.Issue(t, certstest.Named("CN=client"))))
		_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(ca.Issue(t, certstest.Named("CN=client"))))
		// Handshake first.
		succeeds(t, s, tlsBlock(pair, ca, "handshake_first: true"))
		s.WaitForAt("INF", "Reloaded: Client TLS handshake first: true")
		succeeds(t, s, tlsBlock(pair, ca, "handshake_first: 2s"))
		s.WaitForAt("INF", "Reloaded: Client TLS handshake first fallback delay: 2s")
		first := wire.Dial(t, s.Addr())
		first.Secure(ca.Client(nil))
		first.ExpectInfo()
		early.Sync()
	})
	t.Run("pinned certificates", func(t *testing.T) {
		pair := ca.Issue(t, certstest.Localhost())
		a, b := ca.Issue(t, certstest.Named("CN=a")), ca.Issue(t, certstest.Named("CN=b"))
		pinned := func(pins ...*certstest.Pair) string {
			var sums []string
			for _, p := range pins {
				sums = append(sums, fmt.Sprintf("%q", p.Pin()))
			}
			return tlsBlock(pair, ca, "verify: true, pinned_certs: [ "+strings.Join(sums, ", ")+" ]")
		}
		s := server.Start(t, server.Options{Config: pinned(a, b)})
		first, second := wire.ReadySecure(t, s.Addr(), ca.Client(a)), wire.ReadySecure(t, s.Addr(), ca.Client(b))
		succeeds(t, s, pinned(a))
		s.WaitForAt("INF", "Reloaded: 1 pinned_certs")
		s.WaitForAt("INF", "Disconnect 1 clients due to pinned certs reload")
		second.ExpectClosed()
		first.Sync()
		_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(b))
		succeeds(t, s, pinned(a, b))
		wire.ReadySecure(t, s.Addr(), ca.Client(b))
	})
	// A session that was begun under other rules does not get around the new ones.
	t.Run("resumption", func(t *testing.T) {
		pair := ca.Issue(t, certstest.Localhost())
		client := ca.Client(ca.Issue(t, certstest.Named("CN=client")))
		client.ClientSessionCache = tls.NewLRUClientSessionCache(4)
		config := tlsBlock(pair, ca, "verify: true")
		s := server.Start(t, server.Options{Config: config})
		resumes := func() bool {
			c := wire.Open(t, s.Addr())
			defer c.Close()
			state := c.Secure(client)
			c.Send(wire.Login())
			c.Sync() // the ticket for the next session comes behind the handshake
			return state.DidResume
		}
		if resumes() || !resumes() {
			t.Error("the second connection does not resume the session of the first")
		}
		succeeds(t, s, config+"max_payload: 1000")
		if !resumes() {
			t.Error("a reload of something else ends the session")
		}
		succeeds(t, s, tlsBlock(pair, certstest.NewAuthority(t, "other"), "verify: true"))
		_ = wire.Open(t, s.Addr()).ExpectRefusal(client)
	})
}
