//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const allProtocols = `server_name: one
jetstream { store_dir: state }
mqtt { listen: "127.0.0.1:-1" }
websocket { listen: "127.0.0.1:-1", no_tls: true, allowed_origins: "http://example.com" }
`

func webSocketAddr(s *server.Server) string {
	_, addr, _ := strings.Cut(s.WaitFor("Listening for websocket clients on ").Text, "://")
	return addr
}

// awaitSamples is expectSamples for counts that follow the response that a client sees.
func awaitSamples(t *testing.T, site *web.Site, want [][3]string) {
	t.Helper()
	poll.Until(t, func() error {
		page := site.Get("/metrics").Body
		for _, w := range want {
			if got := samples(page, w[0], w[1]); got != w[2] {
				return fmt.Errorf("%s{%s} is %q, want %q", w[0], w[1], got, w[2])
			}
		}
		return nil
	})
}

func dialWebSocket(t *testing.T, url, origin string) (net.Conn, error) {
	dialer := ws.Dialer{Header: ws.HandshakeHeaderHTTP(http.Header{"Origin": {origin}})}
	conn, _, _, err := dialer.Dial(context.Background(), url)
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func TestMetricsCountMQTTClientsSessionsAndPublishes(t *testing.T) {
	t.Parallel()
	s, site := start(t, allProtocols)
	addr := mqtt.Addr(s)
	mqtt.Open(t, addr, 4, mqtt.Connect{ID: "away", Resume: true}).Disconnect()
	mqtt.Open(t, addr, 5, mqtt.Connect{ID: "worker"}).Subscribe("$share/g/work", 1)
	mqtt.Dial(t, addr, 4) // has sent no CONNECT
	device := mqtt.Open(t, addr, 4, mqtt.Connect{ID: "device"})
	for i, qos := range []byte{0, 0, 0, 1, 1, 2} {
		device.Publish(mqtt.Packet{Topic: fmt.Sprint("t/", i), Payload: "x", QoS: qos, Retain: qos == 1})
	}
	browser, err := dialWebSocket(t, "ws://"+webSocketAddr(s)+"/mqtt", "http://example.com")
	if err != nil {
		t.Fatal(err)
	}
	if err := wsutil.WriteClientBinary(browser, mqtt.Connect{ID: "browser"}.Encode(5)); err != nil {
		t.Fatal(err)
	}
	natsgo.Connect(t, "ws://"+webSocketAddr(s))
	awaitSamples(t, site, [][3]string{
		{"gnatsd_mqtt_connections", `transport="tcp",version="3.1.1"`, "1"},
		{"gnatsd_mqtt_connections", `transport="tcp",version="5"`, "1"},
		{"gnatsd_mqtt_connections", `transport="websocket"`, "0 1"},
		{"gnatsd_mqtt_sessions", `account="$G"`, "4"}, // without the record of the shared subscription
		{"gnatsd_mqtt_retained_messages", `account="$G"`, "2"},
		{"gnatsd_mqtt_publishes_total", "", "3 2 1"},
		{"gnatsd_websocket_connections", `protocol="mqtt"`, "1"},
		{"gnatsd_websocket_connections", `protocol="nats"`, "1"},
		{"gnatsd_websocket_upgrades_total", "", "2"},
	})
}

func TestMetricsCountRefusedHandshakesByReason(t *testing.T) {
	t.Parallel()
	s, site := start(t, allProtocols+"authorization { user: u, password: p, timeout: 30 }")
	addr, url := mqtt.Addr(s), "ws://"+webSocketAddr(s)
	for _, level := range []byte{4, 5} {
		mqtt.Dial(t, addr, level).Connect(mqtt.Connect{ID: "thief", User: "u", Password: "wrong"})
	}
	mqtt.Dial(t, addr, 4).Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	mqtt.Open(t, addr, 5, mqtt.Connect{User: "u", Password: "p"}).Disconnect()
	for _, port := range []string{addr, webSocketAddr(s)} {
		mqtt.Dial(t, port, 4).Conn.Close() // a health check
	}
	mqtt.Dial(t, webSocketAddr(s), 4).Write([]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"))
	for path, origin := range map[string]string{"/": "http://other.example.com", "/leafnode": "http://example.com"} {
		if _, err := dialWebSocket(t, url+path, origin); err == nil {
			t.Fatalf("%s was accepted from %s", path, origin)
		}
	}
	awaitSamples(t, site, [][3]string{
		{"gnatsd_mqtt_refused_handshakes_total", "", "2 0 1 0 0 0"},      // auth and protocol
		{"gnatsd_websocket_refused_handshakes_total", "", "0 1 1 1 0 0"}, // origin, path and protocol
		{"gnatsd_websocket_upgrades_total", "", "0"},
	})
}

func TestMetricsCountHandshakesThatTimeOut(t *testing.T) {
	t.Parallel()
	s, site := start(t, strings.Replace(allProtocols, "no_tls: true", `no_tls: true, handshake_timeout: "10ms"`, 1)+
		"authorization { user: u, password: p, timeout: 0.01 }")
	mqtt.Dial(t, mqtt.Addr(s), 4)
	mqtt.Dial(t, webSocketAddr(s), 4)
	awaitSamples(t, site, [][3]string{
		{"gnatsd_mqtt_refused_handshakes_total", `reason="timeout"`, "1"},
		{"gnatsd_websocket_refused_handshakes_total", `reason="timeout"`, "1"},
	})
}
