//go:build integration

package clientprotocol

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// withTLS runs the program with a certificate and further lines inside its tls block and beside
// it, and returns what clients need.
func withTLS(t *testing.T, inside, beside string) (*server.Server, *tls.Config) {
	t.Helper()
	config, client := tlsConfigs(t, inside, beside)
	return start(t, config), client
}

// tlsConfigs returns the configurations of the server and the clients of withTLS.
func tlsConfigs(t *testing.T, inside, beside string) (string, *tls.Config) {
	t.Helper()
	authority := certstest.NewAuthority(t, "Root")
	pair := authority.Issue(t, certstest.Localhost())
	config := fmt.Sprintf("tls {\n%s\n%s\n}\n%s\n", pair.Fields(), inside, beside)
	return config, authority.Client(nil)
}

// secureFirst connects with the handshake before anything else and returns the INFO that follows.
func secureFirst(t *testing.T, addr string, config *tls.Config) (*wire.Conn, wire.Info) {
	t.Helper()
	c := wire.Dial(t, addr)
	c.Secure(config)
	return c, c.ExpectInfo()
}

// serves checks that a connection that has read INFO serves.
func serves(t *testing.T, c *wire.Conn) {
	t.Helper()
	c.Send(wire.Login(), "SUB a 1\r\n", wire.Pub("a", "hello"))
	c.Expect(wire.Msg("a", "1", "hello"))
}

func TestTLS(t *testing.T) {
	t.Run("spec 01 #56 TLS handshake follows a plain INFO", func(t *testing.T) {
		t.Parallel()
		s, client := withTLS(t, "", "")
		c := wire.Open(t, s.Addr())
		info := c.Info()
		if _, available := info["tls_available"]; info["tls_required"] != true || available {
			t.Errorf("INFO is %v", info)
		}
		c.Secure(client)
		serves(t, c)
		nc := natsgo.Connect(t, "tls://"+s.Addr(), nats.Secure(client))
		sub := natsgo.Subscribe(t, nc, "b")
		natsgo.Publish(t, nc, "b", "over TLS")
		natsgo.Expect(t, sub, "b", "over TLS")
	})
	t.Run("spec 01 #58 allow_non_tls serves both kinds of client", func(t *testing.T) {
		t.Parallel()
		s, client := withTLS(t, "timeout: 1", "allow_non_tls: true")
		c := wire.Open(t, s.Addr())
		if _, required := c.Info()["tls_required"]; c.Info()["tls_available"] != true || required {
			t.Errorf("INFO is %v", c.Info())
		}
		serves(t, c)
		serves(t, wire.OpenSecure(t, s.Addr(), client))
		slow := wire.Open(t, s.Addr())
		slow.Send("PI")
		serves(t, wire.Open(t, s.Addr())) // the broker has had time to see half a PING
		slow.Send("NG\r\n")
		slow.Expect("PONG\r\n")
		silent := wire.Open(t, s.Addr())
		silent.ExpectSilence(1500 * time.Millisecond)
		serves(t, silent)
	})
	t.Run("spec 01 #59 handshake_first sends no clear text", func(t *testing.T) {
		t.Parallel()
		s, client := withTLS(t, "handshake_first: true, timeout: 1", "allow_non_tls: true")
		c, info := secureFirst(t, s.Addr(), client)
		if info["tls_required"] != true || info["tls_available"] != true {
			t.Errorf("INFO is %v", info)
		}
		serves(t, c)
		silent := wire.Dial(t, s.Addr())
		silent.ExpectClosed()
		plain := wire.Dial(t, s.Addr())
		plain.Send("CONNECT {}\r\n")
		plain.ExpectClosed()
		nc := natsgo.Connect(t, s.Addr(), nats.Secure(client), nats.TLSHandshakeFirst())
		natsgo.Flush(t, nc)
	})
	t.Run("spec 01 #60 handshake_first falls back after a delay", func(t *testing.T) {
		t.Parallel()
		for _, delay := range []string{"auto", `"300ms"`} {
			s, client := withTLS(t, "handshake_first: "+delay, "")
			serves(t, wire.OpenSecure(t, s.Addr(), client)) // waits for INFO
			natsgo.Flush(t, natsgo.Connect(t, s.Addr(), nats.Secure(client)))
		}
		// A client that speaks first has to beat the delay, which a busy machine cannot promise for a short one.
		s, client := withTLS(t, `handshake_first: "30s"`, "")
		c, info := secureFirst(t, s.Addr(), client)
		if info["tls_required"] != true {
			t.Errorf("INFO is %v", info)
		}
		serves(t, c)
		natsgo.Flush(t, natsgo.Connect(t, s.Addr(), nats.Secure(client), nats.TLSHandshakeFirst()))
	})
	t.Run("spec 01 #61 connection_rate_limit throttles handshakes", func(t *testing.T) {
		t.Parallel()
		config, client := tlsConfigs(t, "connection_rate_limit: 2", "")
		s, clock := startVirtual(t, config)
		for range 2 {
			wire.OpenSecure(t, s.Addr(), client)
		}
		if _, err := wire.Open(t, s.Addr()).Shake(client); err == nil {
			t.Fatal("three handshakes were admitted in one second")
		}
		wire.Open(t, s.Addr()).ExpectFatal("Connection throttling is active. Please try again later.")
		clock.Elapse(time.Second + tick)
		wire.OpenSecure(t, s.Addr(), client)
		s.WaitFor("connections due to TLS rate limiting")
	})
}

// Who speaks the wrong language is told apart in the log.
func TestTLSMismatch(t *testing.T) {
	t.Run("a plain client on a TLS listener", func(t *testing.T) {
		s, _ := withTLS(t, "", "debug: true")
		c := wire.Open(t, s.Addr())
		c.Send(wire.Login())
		c.ExpectClosed()
		s.WaitFor("TLS handshake error: tls: first record does not look like a TLS handshake")
	})
	t.Run("a TLS client on a plain listener", func(t *testing.T) {
		s := start(t, "")
		authority := certstest.NewAuthority(t, "Root")
		if _, err := wire.Open(t, s.Addr()).Shake(authority.Client(nil)); err == nil {
			t.Fatal("there was a handshake")
		}
		s.WaitFor("the client begins a TLS handshake, but TLS is not configured")
	})
}

// The log tells of handshakes.
func TestTLSLog(t *testing.T) {
	authority := certstest.NewAuthority(t, "Root")
	pair := authority.Issue(t, certstest.Localhost())
	s := start(t, fmt.Sprintf("debug: true\ntls {\n%s\ntimeout: 1\n}\n", pair.Fields()))
	wire.OpenSecure(t, s.Addr(), authority.Client(nil))
	s.WaitFor("Starting TLS client connection handshake")
	s.WaitFor("TLS handshake complete")
	s.WaitFor("TLS version 1.3, cipher suite TLS_AES_128_GCM_SHA256")
	wire.Open(t, s.Addr())
	s.WaitFor("TLS handshake timeout")
	stranger := certstest.NewAuthority(t, "Stranger")
	if _, err := wire.Open(t, s.Addr()).Shake(stranger.Client(nil)); err == nil {
		t.Fatal("the certificate of an unknown authority was trusted")
	}
	s.WaitFor("TLS handshake error: remote error: tls: bad certificate")
}

// A connection that ends is closed the way TLS wants it.
func TestTLSGoodbye(t *testing.T) {
	s, client := withTLS(t, "", "")
	c := wire.Open(t, s.Addr())
	conn, err := c.Shake(client)
	if err != nil {
		t.Fatal(err)
	}
	c.Send("nonsense\r\n")
	if err := conn.SetReadDeadline(time.Now().Add(wire.Patience)); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(conn) // an end without goodbye is an error
	if err != nil || !strings.Contains(string(got), unknownOperation) {
		t.Errorf("%q, %v", got, err)
	}
}

// Nothing of the broker is in clear on a listener with handshake_first, whatever becomes of the
// connection.
func TestTLSFirstIsSilent(t *testing.T) {
	s, _ := withTLS(t, "handshake_first: true, timeout: 1", "")
	for _, says := range []string{"", "CONNECT {}\r\n", "\x16\x03\x01\x00\x05hello"} {
		conn, err := net.Dial("tcp", s.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, says); err != nil {
			t.Fatal(err)
		}
		if err := conn.SetReadDeadline(time.Now().Add(wire.Patience)); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(conn)
		if errors.Is(err, os.ErrDeadlineExceeded) || bytes.ContainsAny(got, "I-") {
			t.Errorf("after %q came %q, %v", says, got, err)
		}
		conn.Close()
	}
}

func TestTLSHandshakeTimeout(t *testing.T) { vnet.Test(t, testTLSHandshakeTimeout) }

func testTLSHandshakeTimeout(t *testing.T) {
	t.Run("spec 01 #57 plain bytes or silence on a TLS listener close it", func(t *testing.T) {
		config, _ := tlsConfigs(t, "timeout: 1", "")
		s := virtual.Start(t, nil, server.Options{Config: config})
		for _, says := range []string{"", wire.Login() + "PING\r\n", "\x16\x03"} {
			vnet.ExpectDuration(t, 0, 3*time.Second, func() {
				c := wire.Open(t, s.Addr())
				if says != "" {
					c.Send(says)
				}
				c.ExpectClosed()
			})
		}
	})
}
