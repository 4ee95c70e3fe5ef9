//go:build integration

package clientprotocol

import (
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/test/kit/testcluster"
)

const (
	mqttConfig = "jetstream {}\nmqtt { listen: \"127.0.0.1:-1\" }\n"
	accepted   = "\x20\x02\x00\x00" // CONNACK
)

// packet returns an MQTT packet of less than 128 bytes.
func packet(kind byte, body string) string { return string([]byte{kind, byte(len(body))}) + body }

func field(text string) string { return string([]byte{0, byte(len(text))}) + text }

func mqttConnect(level, user string) string {
	return packet(0x10, field("MQTT")+level+"\xc2\x00\x00"+field("device")+field(user)+field("p"))
}

func openMQTT(t *testing.T, s *testcluster.Server) *webSocketClient {
	t.Helper()
	c := ask(t, s, request("/a/b/mqtt", "Sec-WebSocket-Protocol: mqttv3.1, MQTT"))
	equal(t, c.response.StatusCode, 101)
	return c
}

func TestWebSocketMQTT(t *testing.T) {
	cases{
		"spec 09 #14 the mqtt sub-protocol is returned only if offered": func(t *testing.T) {
			s := startWebSocket(t, noTLS, mqttConfig)
			equal(t, openMQTT(t, s).response.Header.Get("Sec-WebSocket-Protocol"), "mqtt")
			equal(t, ask(t, s, request("/mqtt")).response.Header.Get("Sec-WebSocket-Protocol"), "")
		},
		"spec 09 #51 packets may span or share WebSocket frames": func(t *testing.T) {
			s := startWebSocket(t, noTLS, mqttConfig+monitoring)
			c, hello := openMQTT(t, s), mqttConnect("\x04", "u")
			for i := range len(hello) {
				c.write(frame(ws.OpBinary, true, 0, hello[i:i+1]))
			}
			c.expect(accepted)
			c.send(packet(0x82, "\x00\x01"+field("a/b")+"\x00"))
			c.expect("\x90\x03\x00\x01\x00")
			publishes := strings.Repeat(packet(0x30, field("a/b")+"hi"), 50)
			c.send(publishes)
			c.expect(publishes)
			equal(t, first(monitor(t, s, "/connz")["connections"])["type"], "mqtt")
			c.send(packet(0xe0, ""))
			c.expectClose(1000, "Client Closed")
		},
		"a text frame closes the connection": func(t *testing.T) {
			c := openMQTT(t, startWebSocket(t, noTLS, mqttConfig))
			c.write(frame(ws.OpText, true, 0, mqttConnect("\x04", "u")))
			c.expectClose(1003, "MQTT packets must be sent in binary frames")
		},
		"the login of the websocket block applies if it is the only one": func(t *testing.T) {
			c := openMQTT(t, startWebSocket(t, noTLS+"authorization { user: web, password: secret }", mqttConfig))
			c.send(mqttConnect("\x04", "anyone"))
			c.expect("\x20\x02\x00\x05")
		},
		"lame duck mode sends DISCONNECT and then 1001": func(t *testing.T) {
			s := startWebSocket(t, noTLS, mqttConfig+"lame_duck_grace_period: 1ms")
			c := openMQTT(t, s)
			c.send(packet(0x10, field("MQTT")+"\x05\x02\x00\x00\x00"+field("device")))
			_, connack := c.message()
			equal(t, []byte{connack[0], connack[3]}, []byte{0x20, 0})
			s.Node().LameDuck()
			_, disconnect := c.message()
			equal(t, []byte{disconnect[0], disconnect[2]}, []byte{0xe0, 0x8b})
			c.expectClose(1001, "Server Shutdown")
		},
		"spec 09 #65 MQTT_WS is a connection type of its own": func(t *testing.T) {
			s := startWebSocket(t, noTLS, mqttConfig+`authorization { timeout: 30, users: [
				{user: ws, password: p, allowed_connection_types: [MQTT_WS]}
				{user: tcp, password: p, allowed_connection_types: [MQTT, WEBSOCKET]} ] }`)
			c := openMQTT(t, s)
			c.send(mqttConnect("\x04", "ws"))
			c.expect(accepted)
			c = openMQTT(t, s)
			c.send(mqttConnect("\x04", "tcp"))
			c.expect("\x20\x02\x00\x05")
			c.expectClose(1008, "Authentication Failure")
		},
	}.run(t)
}
