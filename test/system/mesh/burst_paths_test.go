//go:build integration

package mesh

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

var burstPaths = []string{"plain", "TLS", "WebSocket", "MQTT", "import", "transform", "route", "leaf"}

const burstAccounts = `no_auth_user: shop
accounts {
  SHOP {
    users: [{user: shop, password: p, permissions: {publish: {deny: secret}}}]
    exports: [{stream: burst}]
  }
  DESK { users: [{user: desk, password: p}], imports: [{stream: {account: SHOP, subject: burst}}] }
}
`

// burstSite leads from publishers to a reader on one of burstPaths. Its clients are bare connections, because a stock
// client holds a mutex while its write is blocked, which stops virtual time.
type burstSite struct {
	t        *testing.T
	path     string
	from, to *member
	listener string // for WebSocket or MQTT
	tls      *tls.Config
}

func startBurstSite(t *testing.T, path string, maxPending int) *burstSite {
	s, c := &burstSite{t: t, path: path}, network(t, nil)
	config := fmt.Sprintf("max_pending: %d\n", maxPending)
	switch path {
	case "route":
		s.to = c.Add(settings{Config: config})
		s.from = c.Add(settings{Config: config, Routes: []string{s.to.RouteURL()}})
		c.AwaitMesh()
	case "leaf":
		hub, address := addHub(c, config, "")
		s.from, s.to = addSpoke(c, config, remote(address, "")), hub
		hub.AwaitLeafs(1)
	default:
		s.from = c.Reserve()
		s.to = s.from
		s.startSingle(config)
	}
	return s
}

func (s *burstSite) startSingle(config string) {
	switch s.path {
	case "TLS":
		ca := certstest.NewAuthority(s.t, "ca")
		s.tls = &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
		config += fmt.Sprintf("tls {%s, handshake_first: true}", ca.Issue(s.t, certstest.Localhost()).Fields())
	case "WebSocket":
		s.listener = s.to.ReserveLeafAddr()
		config += fmt.Sprintf("websocket { listen: %q, no_tls: true }", s.listener)
	case "MQTT":
		s.listener = s.to.ReserveLeafAddr()
		config += fmt.Sprintf("jetstream { store_dir: %q }\nmqtt { listen: %q }", s.t.TempDir(), s.listener)
	case "import":
		config += burstAccounts
	case "transform":
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, gatewayStamp{})
		s.to.Drivers = &drivers
		config += `transforms: [{name: stamp, driver: stamp, on: [publish, deliver], subjects: burst}]`
	}
	s.to.Settings = settings{Standalone: true, Config: config}
	s.to.Start()
}

// webSocketWriter frames what is written. What is read keeps its frames.
type webSocketWriter struct{ net.Conn }

func (c webSocketWriter) Write(p []byte) (int, error) {
	return len(p), ws.WriteFrame(c.Conn, ws.MaskFrame(ws.NewBinaryFrame(p)))
}

func (s *burstSite) connect(server *member, user string) net.Conn {
	address := server.Addr
	if s.listener != "" {
		address = s.listener
	}
	socket, err := vnet.Local().Dial("tcp", address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { socket.Close() })
	c := socket
	switch s.path {
	case "MQTT":
		s.exchange(c, "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", "\x20\x02\x00\x00")
		return c
	case "TLS":
		c = tls.Client(c, s.tls)
	case "WebSocket":
		s.exchange(c, "GET / HTTP/1.1\r\nHost: test\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
			"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n", "\r\n\r\n")
		c = webSocketWriter{c}
	}
	s.exchange(c, connectLine(fmt.Sprintf(`"verbose":false,"user":%q,"pass":"p"`, user))+"PING\r\n", "PONG")
	return c
}

// exchange sends a request, and reads until the response has come.
func (s *burstSite) exchange(c net.Conn, request, response string) {
	s.t.Helper()
	err := c.SetReadDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = io.WriteString(c, request)
	}
	var got []byte
	for buf := make([]byte, 1<<10); err == nil && !bytes.Contains(got, []byte(response)); {
		var n int
		n, err = c.Read(buf)
		got = append(got, buf[:n]...)
	}
	if err != nil {
		s.t.Fatalf("waiting for %q: %v after %q", response, err, got)
	}
}

func (s *burstSite) subscribe(user, subject string) net.Conn {
	c := s.connect(s.to, user)
	if s.path == "MQTT" {
		s.exchange(c, mqttPacket(0x82, "\x00\x01"+mqttTopic(subject)+"\x00"), "\x90\x03\x00\x01\x00")
		return c
	}
	s.exchange(c, "SUB "+subject+" 1\r\nPING\r\n", "PONG")
	switch s.path {
	case "route":
		s.from.AwaitInterest("$G", subject, 1)
	case "leaf":
		s.from.AwaitLeafInterest(subject, 1)
	}
	return c
}

func (s *burstSite) encode(subject, payload string) string {
	if s.path == "MQTT" {
		return mqttPacket(0x30, mqttTopic(subject)+payload)
	}
	return wire.Pub(subject, payload)
}

func mqttPacket(first byte, body string) string {
	return string(binary.AppendUvarint([]byte{first}, uint64(len(body)))) + body
}

func mqttTopic(name string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(len(name)))) + name
}
