//go:build integration

package clients

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// secured is a server with TLS and the authority that its clients trust.
type secured struct {
	*server.Server
	ca *certstest.Authority
}

// startTLS runs a server for localhost with more fields in its tls block, and more options.
func startTLS(t *testing.T, fields string, options ...string) secured {
	t.Helper()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	config := fmt.Sprintf("tls { %s, ca_file: %q\n%s }\n%s", pair.Fields(), ca.File, fields, strings.Join(options, "\n"))
	return secured{start(t, config), ca}
}

// trusting is the option of a client that shows a certificate, nil for none.
func (s secured) trusting(pair *certstest.Pair) nats.Option { return nats.Secure(s.ca.Client(pair)) }

// url is the server's with another scheme.
func (s secured) url(scheme string) string { return scheme + "://" + s.Addr() }

// exchanges sends messages of sizes from nothing to several reads through a connection.
func exchanges(t *testing.T, nc *nats.Conn) {
	t.Helper()
	subject := nats.NewInbox()
	sub := natsgo.Subscribe(t, nc, subject)
	for _, size := range []int{0, 1, 100, 16 << 10, 300 << 10, 1 << 20} {
		payload := strings.Repeat("x", size)
		natsgo.Publish(t, nc, subject, payload)
		natsgo.Expect(t, sub, subject, payload)
	}
}

// The library in each way that it does TLS, against each way that a server is told to.
func TestTLSModes(t *testing.T) {
	t.Parallel()
	const (
		upgrades = 1 << iota // a client that begins after INFO
		first                // a client that begins at once
		plain                // a client without TLS
	)
	for name, test := range map[string]struct {
		fields, options string
		works           int
	}{
		"required":             {"", "", upgrades},
		"available":            {"", "allow_non_tls: true", upgrades | plain},
		"first":                {"handshake_first: true", "", first},
		"first, plain allowed": {"handshake_first: true", "allow_non_tls: true", first},
		"auto":                 {"handshake_first: auto", "", upgrades | first},
		"auto, plain allowed":  {"handshake_first: auto", "allow_non_tls: true", upgrades | first | plain},
		"delay":                {"handshake_first: 300ms", "", upgrades | first},
		"TLS 1.3 only":         {`min_version: "1.3"`, "", upgrades},
		"with a limit":         {"timeout: 5, connection_rate_limit: 1000", "", upgrades},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startTLS(t, test.fields, test.options)
			for _, client := range []struct {
				name    string
				mode    int
				url     string
				options []nats.Option
			}{
				{"tls", upgrades, s.url("tls"), []nats.Option{s.trusting(nil)}},
				{"nats with an authority", upgrades, s.url("nats"), []nats.Option{nats.RootCAs(s.ca.File)}},
				{"first", first, s.url("tls"), []nats.Option{s.trusting(nil), nats.TLSHandshakeFirst()}},
				{"plain", plain, s.url("nats"), nil},
			} {
				works := test.works&client.mode != 0
				nc, err := nats.Connect(client.url, client.options...)
				// On a busy machine a client may begin only when the server has stopped waiting for that.
				for tries := 0; works && err != nil && tries < 20; tries++ {
					nc, err = nats.Connect(client.url, client.options...)
				}
				if (err == nil) != works {
					t.Errorf("client %q: %v", client.name, err)
				}
				if err != nil {
					continue
				}
				_, err = nc.TLSConnectionState()
				if client.mode != plain && err != nil {
					t.Errorf("client %q: %v", client.name, err)
				}
				exchanges(t, nc)
				nc.Close()
			}
		})
	}
}

// A plain listener and a client that wants TLS.
func TestTLSClientOfPlainServer(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	ca := certstest.NewAuthority(t, "root")
	if _, err := nats.Connect("tls://"+s.Addr(), nats.Secure(ca.Client(nil))); !errors.Is(err, nats.ErrSecureConnWanted) {
		t.Errorf("got %v", err)
	}
	if _, err := nats.Connect("tls://"+s.Addr(), nats.Secure(ca.Client(nil)), nats.TLSHandshakeFirst()); err == nil {
		t.Error("a handshake on a plain listener went through")
	}
	exchanges(t, natsgo.Connect(t, s.URL("")))
}

func TestTLSVerify(t *testing.T) {
	t.Parallel()
	s := startTLS(t, "verify: true")
	other := certstest.NewAuthority(t, "other")
	expired := certstest.Named("CN=client")
	expired.NotAfter = certstest.Expired().NotAfter
	right := s.ca.Issue(t, certstest.Named("CN=client"))
	exchanges(t, natsgo.Connect(t, s.url("tls"), s.trusting(right)))
	exchanges(t, natsgo.Connect(t, s.url("nats"), nats.RootCAs(s.ca.File), nats.ClientCert(right.CertFile, right.KeyFile)))
	for name, pair := range map[string]*certstest.Pair{
		"none": nil, "of another authority": other.Issue(t, certstest.Named("CN=client")), "expired": s.ca.Issue(t, expired),
	} {
		if nc, err := nats.Connect(s.url("tls"), s.trusting(pair)); err == nil {
			nc.Close()
			t.Errorf("a client with a certificate %s got in", name)
		}
	}
}

// The client refuses what it should not trust, and the server says so in its log.
func TestTLSServerRefused(t *testing.T) {
	t.Parallel()
	ca, other := certstest.NewAuthority(t, "root"), certstest.NewAuthority(t, "other")
	for name, pair := range map[string]*certstest.Pair{
		"expired":         ca.Issue(t, certstest.Expired()),
		"wrong authority": other.Issue(t, certstest.Localhost()),
		"wrong name":      ca.Issue(t, certstest.Leaf{DNS: []string{"example.com"}}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, "tls { "+pair.Fields()+" }")
			if _, err := nats.Connect("tls://"+s.Addr(), nats.Secure(ca.Client(nil))); err == nil {
				t.Error("the client accepts the server")
			}
			s.WaitForAt("ERR", "TLS handshake error: remote error: tls: bad certificate")
			if name == "expired" {
				s.WaitForAt("WRN", "expired on")
			}
		})
	}
}

var errRevoked = errors.New("the staple says revoked")

// stapled has a client insist on a proof that the server's certificate was not revoked.
func stapled(c *tls.Config) nats.Option {
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.OCSPResponse) == 0 {
			return errors.New("no staple")
		}
		answer, err := ocsp.ParseResponseForCert(state.OCSPResponse, state.PeerCertificates[0], state.VerifiedChains[0][1])
		switch {
		case err != nil:
			return err
		case answer.Status == ocsp.Revoked:
			return errRevoked
		}
		return nil
	}
	return nats.Secure(c)
}

func TestTLSStaples(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	responder := certstest.NewResponder(t, ca)
	leaf := certstest.Localhost()
	leaf.Responder, leaf.MustStaple = responder.URL, true
	good, revoked := ca.Issue(t, leaf), ca.Issue(t, leaf)
	responder.Set(revoked, ocsp.Revoked)
	config := func(pair *certstest.Pair, options string) string {
		return fmt.Sprintf("tls { %s, ca_file: %q }\n%s", pair.Fields(), ca.File, options)
	}
	s := start(t, config(good, "store_dir: data"))
	exchanges(t, natsgo.Connect(t, "tls://"+s.Addr(), stapled(ca.Client(nil))))
	s = start(t, config(revoked, "ocsp { mode: auto }"))
	if _, err := nats.Connect("tls://"+s.Addr(), stapled(ca.Client(nil))); !errors.Is(err, errRevoked) {
		t.Errorf("a client of a revoked server has %v", err)
	}
	s.WaitForAt("ERR", "is revoked")
	failed := server.Launch(t, server.Options{Config: config(revoked, "ocsp { mode: must }")})
	if code := failed.Wait(); code != 1 || !strings.Contains(failed.Stderr(), "found existing OCSP status for certificate at '"+revoked.CertFile+"': revoked") {
		t.Errorf("a server that must not run with a revoked certificate: exit code %d\n%s", code, failed.Stderr())
	}
}

// A certificate that is revoked while the server runs ends it, if that is what was asked for.
func TestTLSRevokedLater(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	responder := certstest.NewResponder(t, ca)
	responder.Valid(2 * time.Second)
	leaf := certstest.Localhost()
	leaf.Responder = responder.URL
	pair := ca.Issue(t, leaf)
	s := start(t, fmt.Sprintf("ocsp { mode: always }\ntls { %s, ca_file: %q }", pair.Fields(), ca.File))
	responder.Set(pair, ocsp.Revoked)
	if code := s.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	s.WaitForAt("ERR", "Shutting down: ")
}

// Clients that were revoked are kept out.
func TestTLSRevokedClients(t *testing.T) {
	t.Parallel()
	s := startTLS(t, "verify: true, ocsp_peer: true")
	responder := certstest.NewResponder(t, s.ca)
	leaf := certstest.Named("CN=client")
	leaf.Responder = responder.URL
	good, revoked := s.ca.Issue(t, leaf), s.ca.Issue(t, leaf)
	responder.Set(revoked, ocsp.Revoked)
	exchanges(t, natsgo.Connect(t, s.url("tls"), s.trusting(good)))
	if nc, err := nats.Connect(s.url("tls"), s.trusting(revoked)); err == nil {
		nc.Close()
		t.Error("a revoked client got in")
	}
	s.WaitForAt("ERR", "TLS handshake error: client not OCSP valid")
}
