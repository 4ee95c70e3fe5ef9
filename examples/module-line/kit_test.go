package line

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

const timeout = 30 * time.Second

var portsTried atomic.Int32

// freeAddress returns an unused port below those that systems assign by themselves, so no other test can get it.
func freeAddress(t *testing.T) string {
	t.Helper()
	for range 1000 {
		address := fmt.Sprint("127.0.0.1:", 10000+os.Getpid()%100*200+int(portsTried.Add(1)))
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatal("no free port")
	return ""
}

func listenOn(address string) string {
	return fmt.Sprintf("modules { line { listen: %q } }\n", address)
}

type server struct {
	*program.Server
	t       *testing.T
	address string
}

// config returns the whole configuration of a server with further options.
func (s *server) config(options string) string {
	return "http: \"127.0.0.1:-1\"\n" + listenOn(s.address) + options
}

func start(t *testing.T, options string, more ...module.Module) *server {
	t.Helper()
	s := &server{t: t, address: freeAddress(t)}
	var err error
	s.Server, err = program.New(program.Options{
		Config:  s.config(options),
		Modules: append(more, Module()),
		Drivers: &host.Drivers{Auth: []auth.Driver{userpass.Driver{}}, Transform: []transform.Driver{shout{}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Shutdown)
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *server) page(path string) string {
	s.t.Helper()
	response, err := http.Get(s.MonitorURL() + path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(body)
}

func (s *server) nats(options ...nats.Option) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(s.URL(), append(options, nats.Timeout(timeout))...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(nc.Close)
	return nc
}

type client struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

func (s *server) dial() *client {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(timeout))
	return &client{s.t, conn, bufio.NewReader(conn)}
}

// exchange sends text and expects lines. An error line only has to begin with the expected text.
func (c *client) exchange(text string, want ...string) *client {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
	for _, line := range want {
		got, err := c.lines.ReadString('\n')
		if got != line+"\n" && !(strings.HasPrefix(line, "error ") && strings.HasPrefix(got, line)) {
			c.t.Fatalf("after %q: got %q, %v; want %q", text, got, err, line)
		}
	}
	return c
}

func (c *client) expectClosed() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.lines); len(rest) > 0 || err != nil {
		c.t.Fatalf("got %q, %v; want the end", rest, err)
	}
}
