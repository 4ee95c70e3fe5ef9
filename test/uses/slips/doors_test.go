//go:build integration

package slips

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/test/kit/freeport"
	kit "github.com/trellismq/trellis/test/kit/server"
)

// The variables of all tests.
const (
	secret  = "s3cret"
	full    = "SLIP_FULL" // holds the secret
	empty   = "SLIP_EMPTY"
	missing = "SLIP_MISSING"
	cut     = "SLIP_CUT" // the NATS language reads only its first word
)

func TestMain(m *testing.M) {
	for name, value := range map[string]string{full: secret, empty: "", cut: "s3 #cret"} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a folder, with a port for each listener. A file names a port as @mqtt, and the folder as @dir.
type site struct {
	t      *testing.T
	dir    string
	main   string
	ports  map[string]string
	clock  clock.Clock // nil for the real one
	server *server.Server
}

func newSite(t *testing.T, s syntax) *site {
	dir := t.TempDir()
	return &site{t: t, dir: dir, main: filepath.Join(dir, "main"+string(s)), ports: make(map[string]string)}
}

func (s *site) write(name, text string) {
	for _, port := range []string{"mqtt", "websocket", "leafnodes", "cluster", "http"} {
		if strings.Contains(text, "@"+port) && s.ports[port] == "" {
			s.ports[port] = freeport.Addr(s.t)
		}
		text = strings.ReplaceAll(text, "@"+port, s.ports[port])
	}
	text = strings.ReplaceAll(text, "@dir", filepath.ToSlash(s.dir))
	must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *site) writeMain(text string) { s.write(filepath.Base(s.main), text) }

// start returns the server's refusal.
func (s *site) start() error {
	started, err := server.New(server.Options{ConfigFile: s.main, Clock: s.clock})
	if err != nil {
		return err
	}
	s.t.Cleanup(started.Shutdown)
	s.server = started
	if err := started.Start(); err != nil {
		return err
	}
	s.ports["client"] = strings.TrimPrefix(started.URL(), "nats://")
	return nil
}

// startSite runs a server with a file in the NATS language. others are names and texts of further files.
func startSite(t *testing.T, text string, others ...string) *site {
	t.Helper()
	s := newSite(t, natsSyntax)
	for pair := range slices.Chunk(others, 2) {
		s.write(pair[0], pair[1])
	}
	s.writeMain(text)
	must(t, s.start())
	return s
}

// login is what a caller presents. A password without a user is a token.
type login struct{ user, password string }

func (l login) members() string {
	if l.user == "" {
		return fmt.Sprintf(`"verbose":false,"auth_token":%q`, l.password)
	}
	return fmt.Sprintf(`"verbose":false,"user":%q,"pass":%q`, l.user, l.password)
}

// A door is a port, or a path of the WebSocket port.
type door string

// dial returns nil if the port is closed.
func (s *site) dial(d door) net.Conn {
	port, path, _ := strings.Cut(string(d), "/")
	address := s.ports[port]
	c, err := net.Dial("tcp", address)
	if err != nil {
		return nil
	}
	if port == "websocket" {
		_ = c.Close()
		c, err = mqtt.NewWebsocket("ws://"+address+"/"+path, nil, kit.Patience, nil, nil)
	}
	if err != nil { // nothing serves that path
		return nil
	}
	must(s.t, c.SetReadDeadline(time.Now().Add(kit.Patience)))
	return c
}

func (s *site) admits(d door, l login) bool {
	c := s.dial(d)
	if c == nil {
		return false
	}
	defer c.Close()
	if strings.HasSuffix(string(d), "mqtt") {
		return admitsDevice(c, l)
	}
	connect := fmt.Sprintf(`CONNECT {"name":"caller","cluster":%q,%s}`, d, l.members()) // for the route port
	return !strings.Contains(s.exchange(c, connect+"\r\n"), "-ERR")
}

// exchange returns what the server sends until it has answered all of a text, or has closed the connection.
func (s *site) exchange(c net.Conn, text string) (answers string) {
	lines := bufio.NewReader(c)
	_, err := lines.ReadString('\n') // INFO
	must(s.t, err)
	_, err = io.WriteString(c, text+"PING\r\n")
	must(s.t, err)
	for !strings.HasSuffix(answers, "PONG\r\n") {
		line, err := lines.ReadString('\n')
		if os.IsTimeout(err) {
			s.t.Fatalf("no answer after %q", answers)
		}
		if err != nil {
			return answers + "-ERR closed"
		}
		answers += line
	}
	return answers
}

func admitsDevice(c net.Conn, l login) bool {
	text := func(s string) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...) }
	const cleanSession, hasUser, hasPassword = 0x02, 0x80, 0x40
	flags, rest := byte(cleanSession), text("device")
	if l != (login{}) {
		flags |= hasUser | hasPassword
		rest = append(append(rest, text(l.user)...), text(l.password)...)
	}
	body := append(append(text("MQTT"), 4, flags, 0, 0), rest...)
	_, _ = c.Write(append([]byte{0x10, byte(len(body))}, body...)) // a failure shows in the answer
	var answer [4]byte
	_, err := io.ReadFull(c, answer[:])
	return err == nil && answer[3] == 0
}

// permits reports whether a user may do an operation of the client protocol.
func (s *site) permits(l login, operation string) bool {
	c := s.dial("client")
	defer c.Close()
	return !strings.Contains(s.exchange(c, "CONNECT {"+l.members()+"}\r\n"+operation), "-ERR")
}

const (
	publishDenied   = "PUB admin.keys 0\r\n\r\n"
	subscribeDenied = "SUB admin.keys 1\r\n"
)
