//go:build integration

package clientprotocol

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	monitoring = "http: \"127.0.0.1:-1\"\n"
	// users have plenty of time to log in on a busy machine.
	users = `authorization { timeout: 30, users: [
		{user: web, password: p, allowed_connection_types: [WEBSOCKET]}
		{user: tcp, password: p, allowed_connection_types: [STANDARD]}
		{user: leaf, password: p, allowed_connection_types: [LEAFNODE]}
		{user: wsleaf, password: p, allowed_connection_types: [LEAFNODE_WS]}
	] }
	`
)

// exchange checks that messages of all sizes arrive whole and in order. subscribed waits for the interest to spread.
func exchange(t *testing.T, from, to *nats.Conn, subscribed func()) {
	t.Helper()
	sub := must(to.SubscribeSync("data"))(t)
	equal(t, to.Flush(), nil)
	subscribed()
	text, sizes := noise(1<<20), []int{0, 1, 125, 126, 65535, 65536, 1 << 20, 300_000}
	sizes = append(sizes, slices.Repeat([]int{128}, 1000)...)
	for _, size := range sizes {
		equal(t, from.Publish("data", []byte(text[:size])), nil)
	}
	for _, size := range sizes {
		equal(t, string(must(sub.NextMsg(patience))(t).Data) == text[:size], true)
	}
	equal(t, sub.Unsubscribe(), nil)
}

func TestWebSocketNATSGoExchangesMessages(t *testing.T) {
	all := cases{}
	for _, scheme := range []string{"ws", "wss"} {
		for _, compressed := range []bool{false, true} {
			all[fmt.Sprint(scheme, " compressed=", compressed)] = func(t *testing.T) {
				block, options := compression, []nats.Option{nats.Compression(compressed)}
				if scheme == "wss" {
					ca := certstest.NewAuthority(t, "ca")
					block = "compression: true\ntls {" + ca.Issue(t, certstest.Localhost()).Fields() + "}"
					options = append(options, nats.Secure(ca.Client(nil)))
				}
				url := scheme + "://" + address(startWebSocket(t, block, ""))
				exchange(t, natsClient(t, url, options...), natsClient(t, url, options...), func() {})
			}
		}
	}
	all.run(t)
}

func TestWebSocketConnections(t *testing.T) {
	cases{
		"spec 09 #31 INFO describes the WebSocket listener": func(t *testing.T) {
			ca := certstest.NewAuthority(t, "ca")
			s := startWebSocket(t, noTLS, "tls {"+ca.Issue(t, certstest.Localhost()).Fields()+"}")
			info := open(t, s).info
			equal(t, net.JoinHostPort(info["host"].(string), fmt.Sprint(info["port"])), address(s))
			for _, absent := range []string{"tls_required", "tls_available", "connect_urls", "ws_connect_urls"} {
				equal(t, info[absent], nil)
			}
		},
		"spec 09 #32 a cluster advertises its WebSocket addresses": func(t *testing.T) {
			cluster := testcluster.Start(t, testcluster.Options{})
			first, second := webSocketSettings(noTLS, monitoring), webSocketSettings(noTLS+`advertise: "ws.example.com:443"`, "")
			first.Standalone, second.Standalone = false, false
			a := cluster.Add(first)
			c := open(t, a)
			c.login(`,"protocol":1`)
			c.readInfo()
			second.Routes = []string{a.RouteURL()}
			cluster.Add(second)
			want := []any{address(a), "ws.example.com:443"}
			equal(t, c.readInfo()["connect_urls"], want)
			equal(t, open(t, a).info["connect_urls"], want)
			equal(t, monitor(t, a, "/varz")["ws_connect_urls"], want)
			equal(t, slices.Contains(a.Connect().Servers(), "nats://ws.example.com:443"), false)
		},
		"spec 09 #34 the close status follows the reason": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "max_payload: 10\nmax_control_line: 100")
			c := ready(t, s)
			c.send("PUB a 11\r\n")
			c.expect("-ERR 'Maximum Payload Violation'\r\n")
			c.expectClose(1009, "Maximum Message Payload Exceeded")
			c = ready(t, s)
			c.send("SUB " + strings.Repeat("a", 200))
			c.expect("-ERR 'maximum control line exceeded'\r\n")
			c.expectClose(1008, "Maximum Control Line Exceeded")
			c = ready(t, s)
			s.Stop()
			c.expectClose(1001, "Server Shutdown")
		},
		"spec 09 #41 the ping interval of the block applies": func(t *testing.T) {
			s := startWebSocket(t, noTLS+"ping_interval: 100ms", "ping_interval: 1h")
			c := open(t, s)
			c.expect("-ERR 'Stale Connection'\r\n")
			c.expectClose(1001, "Stale Connection")
			equal(t, s.Node().Broker().Overview().StaleConnections, int64(1))
		},
		"spec 09 #42 X-Forwarded-For is only logged": func(t *testing.T) {
			s := startWebSocket(t, noTLS, monitoring)
			c := ready(t, s, "X-Forwarded-For: 192.0.2.7")
			equal(t, c.info["client_ip"], "127.0.0.1")
			equal(t, first(monitor(t, s, "/connz")["connections"])["ip"], "127.0.0.1")
			c.send("NONSENSE\r\n")
			s.Log.Await("192.0.2.7/" + c.conn.LocalAddr().String() + " - wid:")
		},
		"spec 09 #43 monitoring shows the type and the options": func(t *testing.T) {
			s := startWebSocket(t, compression+"\nhandshake_timeout: 30\nallowed_origins: \"http://a\"", monitoring)
			c := ready(t, s)
			equal(t, first(monitor(t, s, "/connz")["connections"])["type"], "websocket")
			equal(t, monitor(t, s, "/varz")["websocket"], map[string]any{
				"host": "127.0.0.1", "port": c.info["port"], "no_tls": true, "compression": true,
				"handshake_timeout": 30e9, "allowed_origins": []any{"http://a"},
			})
			equal(t, monitor(t, s, "/healthz")["status"], "ok")
		},
		"a client that does not read is closed as a slow consumer": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "max_pending: 2MB")
			c, publisher, payload := ready(t, s), s.Connect(), []byte(noise(1<<20))
			c.send("SUB a 1\r\nPING\r\n")
			c.expect("PONG\r\n")
			for s.Log.Count("Slow Consumer") == 0 {
				equal(t, publisher.Publish("a", payload), nil)
			}
			ready(t, s)
		},
	}.run(t)
}

func first(list any) map[string]any { return list.([]any)[0].(map[string]any) }

func TestWebSocketLogin(t *testing.T) {
	cases{
		"spec 09 #33 failure and timeout close with 1008": func(t *testing.T) {
			open(t, startWebSocket(t, noTLS, users)).refused(`,"user":"web","pass":"wrong"`)
			c := open(t, startWebSocket(t, noTLS+"authorization { timeout: 0.05 }", users))
			c.expect("-ERR 'Authentication Timeout'\r\n")
			c.expectClose(1008, "Authentication Timeout")
		},
		"spec 09 #36 the last cookie of a name counts without its quotes": func(t *testing.T) {
			t.Run("spec 03 #24 cookies fill only empty CONNECT fields", cookies)
		},
		"spec 09 #37 only a bearer JWT logs in from a cookie": func(t *testing.T) {
			t.Run("spec 03 #34 a bearer JWT logs in over WebSocket", bearerJWT)
		},
		"spec 09 #38 the authorization block applies only to WebSocket": func(t *testing.T) {
			s := startWebSocket(t, noTLS+"authorization { token: own, timeout: 30 }", "")
			c := open(t, s)
			equal(t, c.info["auth_required"], true)
			c.login(`,"auth_token":"own"`)
			open(t, s).refused("")
			equal(t, s.Connect().AuthRequired(), false)

			s = startWebSocket(t, noTLS+"authorization { user: a, password: b }", "authorization { token: all, timeout: 30 }")
			c = open(t, s)
			c.login(`,"user":"a","pass":"b"`)
			open(t, s).refused(`,"auth_token":"all"`)
			_, err := nats.Connect(s.URL(), nats.UserInfo("a", "b"))
			failsWith(t, err, "Authorization Violation")
			s.Connect(nats.Token("all"))
		},
		"spec 09 #39 connection types are enforced": func(t *testing.T) {
			s := startWebSocket(t, noTLS, users)
			open(t, s).login(`,"user":"web","pass":"p"`)
			open(t, s).refused(`,"user":"tcp","pass":"p"`)
			_, err := nats.Connect(s.URL(), nats.UserInfo("web", "p"))
			failsWith(t, err, "Authorization Violation")
		},
		"spec 09 #40 the no_auth_user of the block wins": func(t *testing.T) {
			s := startWebSocket(t, noTLS+"no_auth_user: web", users+monitoring+"no_auth_user: tcp")
			c := open(t, s)
			c.send("PING\r\n")
			c.expect("PONG\r\n")
			equal(t, first(monitor(t, s, "/connz?auth=1")["connections"])["authorized_user"], "web")
			s.Connect()
		},
	}.run(t)
}

func TestWebSocketLameDuck(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		t.Run("spec 09 #35 lame duck mode sends INFO and later 1001", func(t *testing.T) {
			t.Run("spec 02 #119 lame duck mode closes the WebSocket listener", lameDuck)
		})
	})
}

func lameDuck(t *testing.T) {
	cluster := testcluster.Start(t, testcluster.Options{})
	s := cluster.Add(webSocketSettings(noTLS, "lame_duck_grace_period: 1s\nping_max: 1000"))
	c := open(t, s)
	c.login(`,"protocol":1`)
	c.readInfo()
	s.Node().LameDuck()
	equal(t, c.readInfo()["ldm"], true)
	c.expectClose(1001, "Server Shutdown")
	equal(t, s.Node().Broker().Accepting(), false)
	_, err := vnet.Connect("ws://" + address(s))
	equal(t, err != nil, true)
}

func cookies(t *testing.T) {
	s := startWebSocket(t, noTLS+"user_cookie: u, pass_cookie: p", users)
	ready(t, s, `Cookie: u=tcp; u=web; p="p"`)
	open(t, s, "Cookie: u=tcp; p=p").login(`,"user":"web"`)
	open(t, s, "Cookie: u=web; p=p").refused(`,"pass":"wrong"`)
	open(t, s, "Cookie: U=web; p=p").refused("")
	s.Log.Await("set same_origin or allowed_origins")
	ready(t, startWebSocket(t, noTLS+"token_cookie: t", "authorization { token: secret, timeout: 30 }"), "Cookie: t=secret")
}

func bearerJWT(t *testing.T) {
	r := realm.New(t)
	account := r.Account("A")
	bearer := account.User(func(u *jwt.UserClaims) { u.BearerToken = true })
	s := startWebSocket(t, noTLS+"jwt_cookie: j\nauthorization { timeout: 30 }", r.Memory(account))
	ready(t, s, "Cookie: j="+bearer.JWT)
	open(t, s).login(`,"jwt":"` + bearer.JWT + `"`)
	open(t, s, "Cookie: j="+account.User().JWT).refused("")
	natsClient(t, "ws://"+address(s), account.User().Option())
}
