//go:build integration

package clientprotocol

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/wire"
)

// v2 is a PROXY header of version 2.
func v2(command, family byte, block ...byte) string {
	return "\r\n\r\n\x00\r\nQUIT\n" + string([]byte{command, family, 0, byte(len(block))}) + string(block)
}

func TestProxyProtocol(t *testing.T) {
	const proxied = "proxy_protocol: true"
	ip4 := []byte{192, 0, 2, 1, 10, 0, 0, 1, 0x1f, 0x90, 0x10, 0x7e}
	ip6 := append(append(net.ParseIP("2001:db8::1"), net.ParseIP("2001:db8::2")...), 0x1f, 0x90, 0x10, 0x7e)
	clientIP := func(t *testing.T, c *wire.Conn) any {
		t.Helper()
		c.Send(wire.Login(`"protocol":1`), "PING\r\n")
		c.Expect("PONG\r\n")
		return c.ExpectInfo()["client_ip"]
	}
	t.Run("spec 01 #62 PROXY header sets the client address", func(t *testing.T) {
		t.Parallel()
		s := start(t, proxied)
		for want, headers := range map[string][]string{
			"192.0.2.1":   {"PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r\n", v2(0x21, 0x11, ip4...)},
			"2001:db8::1": {"PROXY TCP6 2001:db8::1 2001:db8::2 8080 4222\r\n", v2(0x21, 0x21, ip6...)},
		} {
			for _, header := range headers {
				c := wire.Open(t, s.Addr())
				if ip, shown := c.Info()["client_ip"]; shown {
					t.Errorf("the first INFO says %v", ip)
				}
				c.Send(header)
				if got := clientIP(t, c); got != want {
					t.Errorf("behind %q the address is %v", header, got)
				}
			}
		}
	})
	t.Run("the header is not taken for the start of a TLS handshake", func(t *testing.T) {
		t.Parallel()
		const header = "PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r\n"
		ca := certstest.NewAuthority(t, "ca")
		fields := ca.Issue(t, certstest.Localhost()).Fields()
		for fallback, waitsForInfo := range map[string]bool{"200ms": true, "1h": false} {
			s := start(t, fmt.Sprintf("%s\ntls { %s, timeout: 30, handshake_first: %q }", proxied, fields, fallback))
			c := wire.Dial(t, s.Addr())
			c.Send(header)
			if waitsForInfo {
				c.ExpectInfo()
				c.Secure(ca.Client(nil))
			} else {
				c.Secure(ca.Client(nil))
				c.ExpectInfo()
			}
			if got := clientIP(t, c); got != "192.0.2.1" {
				t.Errorf("with a fallback of %s the address is %v", fallback, got)
			}
		}
	})
	t.Run("spec 01 #63 PROXY local and direct and malformed connections", func(t *testing.T) {
		t.Parallel()
		s := start(t, proxied)
		for _, header := range []string{"", "PROXY UNKNOWN\r\n", "PROXY UNKNOWN 1 2 3 4\r\n", v2(0x20, 0), v2(0x21, 0x01)} {
			c := wire.Open(t, s.Addr())
			if header != "" {
				c.Send(header)
			}
			if got := clientIP(t, c); got != "127.0.0.1" {
				t.Errorf("behind %q the address is %v", header, got)
			}
		}
		for _, header := range []string{
			"PROXY TCP4 192.0.2.1 10.0.0.1 8080\r\n", "PROXY TCP4 ::1 ::1 1 2\r\n", "PROXY TCP4 a b 1 2\r\n",
			"PROXY UNKNOWN " + strings.Repeat("x", 120) + "\r\n", v2(0x31, 0x11, ip4...), v2(0x21, 0x12, ip4...), v2(0x21, 0x11, ip4[:8]...),
		} {
			c := wire.Open(t, s.Addr())
			c.Send(header)
			c.ExpectClosed()
		}
		cut := wire.Open(t, s.Addr())
		cut.Send("PROXY TCP4 192.")
		cut.CloseWrite()
		cut.ExpectClosed()
		s.WaitFor("PROXY protocol header")
	})
	t.Run("in front of TLS", func(t *testing.T) {
		t.Parallel()
		s, client := withTLS(t, "", proxied+"\nallow_non_tls: true")
		const header = "PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r\n"
		secure := wire.Open(t, s.Addr())
		secure.Send(header)
		secure.Secure(client)
		plain := wire.Open(t, s.Addr())
		plain.Send(header)
		for _, c := range []*wire.Conn{secure, plain} {
			if got := clientIP(t, c); got != "192.0.2.1" {
				t.Errorf("the address is %v", got)
			}
		}
	})
}
