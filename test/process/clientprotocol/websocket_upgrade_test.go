//go:build integration

package clientprotocol

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
)

// answers sends an upgrade request, if there is one, and then a ping. It reports whether PONG arrives.
func answers(conn net.Conn, upgrade, ping string) bool {
	in := bufio.NewReader(conn)
	if upgrade != "" {
		_, _ = io.WriteString(conn, upgrade) // a closed connection fails the reads too
		_, _ = http.ReadResponse(in, nil)
	}
	_, _ = io.WriteString(conn, ping)
	for {
		line, err := in.ReadString('\n')
		if err != nil || strings.HasSuffix(line, "PONG\r\n") {
			return err == nil
		}
	}
}

func refusedAtStart(t *testing.T, block, config, text string) {
	t.Helper()
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings = webSocketSettings(block, config)
	failsWith(t, s.TryStart(), text)
}

func TestWebSocketListener(t *testing.T) {
	cases{
		"spec 09 #1 TLS or no_tls is required unless the port is off": func(t *testing.T) {
			refusedAtStart(t, "", "", "websocket requires TLS configuration")
			s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{
				Standalone: true, Config: "websocket { allowed_origins: nonsense }",
			})
			equal(t, s.Node().Addresses().WebSocket == nil, true)
		},
		"spec 02 #81 missing TLS and forbidden headers are refused": func(t *testing.T) {
			refusedAtStart(t, "no_tls: false", "", "websocket requires TLS configuration")
			refusedAtStart(t, noTLS+"headers { uPgrade: x }", "", `invalid header "uPgrade" not allowed`)
			refusedAtStart(t, noTLS+`headers { A: "b\r\nSet-Cookie: c" }`, "", "forbidden character")
		},
		"spec 09 #2 invalid options fail the start": func(t *testing.T) {
			for block, text := range map[string]string{
				"allowed_origins: nonsense":              "unable to parse allowed origin: ",
				`allowed_origins: "ftp://a"`:             "must be absolute URLs with http or https scheme",
				`allowed_origins: "http:///a"`:           "host is required",
				"headers { Sec-WebSocket-Key: x }":       `"Sec-WebSocket-" prefix not allowed`,
				"jwt_cookie: c":                          `required for JWT authentication via cookie "c"`,
				"authorization { user: a, password: b }": "websocket authentication username not compatible",
				"authorization { token: a }":             "websocket authentication token not compatible",
				"no_auth_user: b":                        `no_auth_user: "b" not present`,
			} {
				refusedAtStart(t, noTLS+block, "authorization { users: [{user: u, password: p}] }", text)
			}
		},
		"spec 09 #15 TLS with client certificates and a reload": func(t *testing.T) {
			ca := certstest.NewAuthority(t, "ca")
			pair, user := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Named("CN=alice"))
			s := startWebSocket(t, "tls {"+pair.Fields()+"\nca_file: '"+ca.File+"'\nverify_and_map: true }",
				`authorization { users: [{user: "CN=alice"}] }`)
			url, config := "wss://"+address(s), ca.Client(user)
			config.NextProtos = []string{"h2", "http/1.1"}
			serial := func() string {
				conn := must(tls.Dial("tcp", address(s), config))(t)
				defer conn.Close()
				equal(t, conn.ConnectionState().NegotiatedProtocol, "")
				return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
			}
			nc, before := natsClient(t, url, nats.Secure(config)), serial()
			_, err := nats.Connect(url, nats.Secure(ca.Client(ca.Issue(t, certstest.Named("CN=bob")))))
			failsWith(t, err, "Authorization Violation")
			_, err = nats.Connect(url, nats.Secure(ca.Client(nil)))
			equal(t, err != nil, true)
			equal(t, ask(t, s, request("/")).response.StatusCode, 400)
			s.Log.Await("must begin with wss://")

			pair.Renew(t, ca.Issue(t, certstest.Localhost()))
			s.Reload()
			equal(t, serial() != before, true)
			equal(t, nc.Flush(), nil)
		},
		"spec 09 #16 other changes fail a reload": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			s.Reload()
			s.Settings = webSocketSettings(noTLS+"compression: true", "")
			failsWith(t, s.Node().Reload(context.Background()), "config reload not supported for Websocket")
			pair := certstest.NewAuthority(t, "ca").Issue(t, certstest.Localhost())
			s.Settings = webSocketSettings(noTLS+"tls {"+pair.Fields()+"}", "")
			failsWith(t, s.Node().Reload(context.Background()), "config reload not supported for Websocket")
			ready(t, s)
		},
		"a reload of pinned certificates closes only the clients of that listener": func(t *testing.T) {
			ca := certstest.NewAuthority(t, "ca")
			pair, a, b := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Named("CN=a")), ca.Pair()
			block := func(pinned *certstest.Pair) string {
				return "tls {" + pair.Fields() + "\nverify: true, ca_file: '" + ca.File + "', pinned_certs: ['" +
					pinned.Pin() + "'] }"
			}
			s := startWebSocket(t, block(a), block(a))
			nc := natsClient(t, "wss://"+address(s), nats.Secure(ca.Client(a)))
			s.Settings = webSocketSettings(block(a), block(b))
			s.Reload()
			equal(t, nc.Flush(), nil)
			s.Settings = webSocketSettings(block(b), block(b))
			s.Reload()
			equal(t, nc.Flush() != nil, true)
		},
		"a reload of pinned certificates applies to connections that are being set up": func(t *testing.T) {
			ca := certstest.NewAuthority(t, "ca")
			pair, a, b := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Named("CN=a")), ca.Pair()
			block := func(pins string) string {
				return fmt.Sprintf("tls { %s, verify: true, ca_file: %q, timeout: 1h, pinned_certs: [%s] }\n",
					pair.Fields(), ca.File, pins)
			}
			for _, staysPinned := range []bool{true, false} {
				both := block(fmt.Sprintf("%q, %q", a.Pin(), b.Pin()))
				s := startWebSocket(t, both+"handshake_timeout: 1h", both)
				beforeTLS := wire.Open(t, s.Addr)
				upgrading := must(wire.Dial(t, address(s)).Shake(ca.Client(a)))(t)
				pinned := b
				if staysPinned {
					pinned = a
				}
				one := block(strconv.Quote(pinned.Pin()))
				s.Settings = webSocketSettings(one+"handshake_timeout: 1h", one)
				s.Reload()

				secure := must(beforeTLS.Shake(ca.Client(a)))(t)
				equal(t, answers(secure, "", "CONNECT {}\r\nPING\r\n"), staysPinned)
				ping := frame(ws.OpBinary, true, 0, "CONNECT {}\r\nPING\r\n")
				equal(t, answers(upgrading, request("/"), string(ping)), staysPinned)
			}
		},
		"shutdown does not wait for an unfinished handshake": func(t *testing.T) {
			s := startWebSocket(t, noTLS+"handshake_timeout: 1h", "")
			c := dial(t, s, "GET / HTTP/1.1\r\n")
			ready(t, s) // the earlier connection has been accepted
			s.Stop()
			c.expectEnd()
		},
	}.run(t)
}

func TestWebSocketUpgrade(t *testing.T) {
	changed := func(old, next string) string { return strings.Replace(request("/"), old, next, 1) }
	origins := func(t *testing.T, block string, statuses map[string]int) {
		t.Helper()
		s := startWebSocket(t, noTLS+block, "")
		for origin, status := range statuses {
			if got := ask(t, s, request("/", "Origin: "+origin)).response.StatusCode; got != status {
				t.Errorf("%s: origin %q gets %d, want %d", block, origin, got, status)
			}
		}
	}
	cases{
		"spec 09 #3 invalid requests get an HTTP error": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			for text, status := range map[string]int{
				changed("GET", "POST"): 405, changed("Host", "X"): 400, changed("Upgrade:", "X:"): 400,
				changed(": websocket", ": x"): 400, changed(": Upgrade", ": close"): 400, changed("-Key", "-X"): 400,
				changed(": 13", ": 12"): 400, "CONNECT {}\r\n": 400, "\x16\x03\x01": 400,
				request("/", "A: "+strings.Repeat("a", 33<<10)): 431,
			} {
				r := ask(t, s, text).response
				equal(t, r.StatusCode, status)
				equal(t, r.Header.Get("Sec-Websocket-Version"), "13")
				equal(t, string(must(io.ReadAll(r.Body))(t)), http.StatusText(status)+"\n")
			}
			s.Log.Await("websocket handshake error: request method must be GET")
		},
		"spec 09 #4 the key is checked and answered": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			equal(t, ask(t, s, changed("ZQ==", "")).response.StatusCode, 400)
			equal(t, open(t, s).response.Header.Get("Sec-WebSocket-Accept"), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=")
		},
		"spec 09 #5 tokens are lists in any case": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			equal(t, ask(t, s, changed(": Upgrade", ": keep-alive, uPGRADE")).response.StatusCode, 101)
			equal(t, ask(t, s, changed(": websocket", ": WebSocket")).response.StatusCode, 101)
		},
		"spec 09 #6 early data closes the connection": func(t *testing.T) {
			dial(t, startWebSocket(t, noTLS, ""), request("/")+"x").expectEnd()
		},
		"spec 09 #7 an incomplete request times out": func(t *testing.T) {
			s, before := startWebSocket(t, noTLS+"handshake_timeout: 50ms", ""), time.Now()
			dial(t, s, "GET / HTTP/1.1\r\nHost: a").expectEnd()
			equal(t, time.Since(before) >= 50*time.Millisecond, true)
		},
		"spec 09 #8 the path selects the protocol": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			for _, path := range []string{"/mqtt", "/a/b/mqtt", "/leafnode"} {
				equal(t, ask(t, s, request(path)).response.StatusCode, 404)
			}
			for _, path := range []string{"/xmqtt", "/x?path=/mqtt", "//a/../b"} {
				ask(t, s, request(path)).readInfo()
			}
		},
		"spec 09 #9 a missing origin passes and null does not": func(t *testing.T) {
			origins(t, "same_origin: true", map[string]int{"": 101, "null": 403})
			origins(t, `allowed_origins: "http://a"`, map[string]int{"": 101, "null": 403})
			origins(t, "", map[string]int{"null": 101})
		},
		"spec 09 #10 origins are compared by scheme and host and port": func(t *testing.T) {
			origins(t, "same_origin: true", map[string]int{
				"http://EXAMPLE.com:80": 101, "https://example.com:80": 403, "http://example.com:81": 403,
				"http://example.com.evil": 403,
			})
			origins(t, `allowed_origins: ["https://a", "http://b:8"]`, map[string]int{
				"https://A:443": 101, "http://b:8": 101, "http://a": 403, "http://b": 403,
			})
			origins(t, `same_origin: true, allowed_origins: "http://a"`, map[string]int{
				"http://a": 403, "http://example.com": 403,
			})
		},
		"spec 09 #11 custom headers are in the 101 only": func(t *testing.T) {
			s := startWebSocket(t, noTLS+"headers { X-Team: blue }", "")
			equal(t, open(t, s).response.Header.Get("X-Team"), "blue")
			equal(t, ask(t, s, changed("GET", "PUT")).response.Header.Get("X-Team"), "")
		},
		"spec 09 #12 compression is negotiated without context takeover": func(t *testing.T) {
			const name = "Sec-WebSocket-Extensions"
			s := startWebSocket(t, noTLS+"compression: true", "")
			equal(t, open(t, s, name+": x, PerMessage-Deflate; client_max_window_bits=15").response.Header.Get(name),
				"permessage-deflate; server_no_context_takeover; client_no_context_takeover")
			equal(t, open(t, s).response.Header.Get(name), "")
			equal(t, open(t, startWebSocket(t, noTLS, ""), deflate).response.Header.Get(name), "")
		},
		"an offer with a smaller window for the server is declined": func(t *testing.T) {
			const name = "Sec-WebSocket-Extensions"
			const offer = "permessage-deflate; server_max_window_bits="
			const plain = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
			s := startWebSocket(t, noTLS+"compression: true", "")
			for offers, want := range map[string]string{
				offer + "10":                     "",
				offer + "16":                     "",
				offer + "10, permessage-deflate": plain,
				offer + "8, " + offer + `"15"`:   plain + "; server_max_window_bits=15",
			} {
				equal(t, open(t, s, name+": "+offers).response.Header.Get(name), want)
			}
		},
		"spec 09 #13 masking can be turned off": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			c := ready(t, s, "Nats-No-Masking: true")
			equal(t, c.response.Header.Get("Nats-No-Masking"), "true")
			c.write([]byte("\x82\x06PING\r\n"))
			c.expect("PONG\r\n")
			equal(t, open(t, s, "Nats-No-Masking: True").response.Header.Get("Nats-No-Masking"), "")
		},
		"spec 09 #14 NATS paths have no sub-protocol": func(t *testing.T) {
			c := open(t, startWebSocket(t, noTLS, ""), "Sec-WebSocket-Protocol: mqtt")
			equal(t, c.response.Header.Get("Sec-WebSocket-Protocol"), "")
		},
	}.run(t)
}
