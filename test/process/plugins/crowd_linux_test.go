//go:build integration

package plugins

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// entrance is a listener of one server, with a way to fill it.
type entrance struct {
	config  string
	address string // empty for the client port
	// enter makes a new connection one that the server keeps. Nil leaves it silent.
	enter func(net.Conn) error
	// try logs in with a real client, or sends a request.
	try func(address string) error
	// refusal is a part of the error of try while descriptors are short. It is empty if nothing is refused.
	refusal string
	// slowRefusal is set if try reads its error only after a handshake, which takes long on a busy machine.
	slowRefusal bool
	// turns, if not nil, lets one refused member of the crowd come back at each tick.
	turns <-chan time.Time
}

const (
	tooMany          = "maximum connections exceeded"
	natsLogin        = "CONNECT {\"verbose\":false}\r\n"
	mqttLogin        = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
	healthRequest    = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"
	webSocketRequest = "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n"
)

var entrances = map[string]func(*testing.T) entrance{
	"NATS": func(*testing.T) entrance {
		return entrance{enter: send(natsLogin), try: tryNATS("nats"), refusal: tooMany}
	},
	"NATS without a login": func(*testing.T) entrance {
		return entrance{try: tryNATS("nats"), refusal: tooMany}
	},
	"TLS": func(t *testing.T) entrance {
		authority := certstest.NewAuthority(t, "CA")
		pair := authority.Issue(t, certstest.Localhost())
		secure := &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}
		return entrance{
			config: fmt.Sprintf("allow_non_tls: true, tls { %s, timeout: 600 }", pair.Fields()),
			enter: func(conn net.Conn) error {
				if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
					return err
				}
				return send(natsLogin)(tls.Client(conn, secure))
			},
			try: tryNATS("tls", nats.Secure(secure)), refusal: tooMany, slowRefusal: true,
		}
	},
	"WebSocket": func(t *testing.T) entrance {
		return onOwnPort(t, "websocket { listen: %q, no_tls: true }", send(webSocketRequest), tryNATS("ws"), tooMany)
	},
	"WebSocket without a handshake": func(t *testing.T) entrance {
		const config = `websocket { listen: %q, no_tls: true, handshake_timeout: "10m" }`
		return onOwnPort(t, config, nil, tryNATS("ws"), tooMany)
	},
	"MQTT": func(t *testing.T) entrance {
		return onOwnPort(t, "mqtt { listen: %q }", send(mqttLogin), tryMQTT, "return code 3")
	},
	"leaf nodes": func(t *testing.T) entrance {
		try := func(address string) error { return tryLeafNode(t, address) }
		return onOwnPort(t, "leafnodes { listen: %q, authorization { timeout: 600 } }", nil, try, tooMany)
	},
	"monitoring": func(t *testing.T) entrance {
		return onOwnPort(t, "http: %q", send(healthRequest), tryHTTP("/healthz", http.StatusOK), "")
	},
	"profiling": func(t *testing.T) entrance {
		port := freeport.Port(t)
		return entrance{
			config: fmt.Sprint("prof_port: ", port), address: fmt.Sprint("127.0.0.1:", port),
			enter: send(healthRequest), try: tryHTTP("/debug/pprof/", http.StatusOK),
		}
	},
	"HTTP API": func(t *testing.T) entrance {
		const config = "modules { httpapi { listen: %q } }"
		return onOwnPort(t, config, send(healthRequest), tryHTTP("/none", http.StatusNotFound), "503: "+tooMany)
	},
}

func onOwnPort(t *testing.T, config string, enter func(net.Conn) error, try func(string) error, no string) entrance {
	address := freeport.Addr(t)
	return entrance{config: fmt.Sprintf(config, address), address: address, enter: enter, try: try, refusal: no}
}

// configWith returns the listener's configuration with another one.
func (e entrance) configWith(other string) string {
	needsStreams := strings.HasPrefix(e.config, "mqtt") && !strings.HasPrefix(other, "cluster")
	if needsStreams && !strings.HasPrefix(other, "jetstream") {
		other += "\njetstream { store_dir: state }"
	}
	return e.config + "\n" + other
}

func send(text string) func(net.Conn) error {
	return func(conn net.Conn) error {
		_, err := io.WriteString(conn, text)
		return err
	}
}

func tryNATS(scheme string, options ...nats.Option) func(string) error {
	return func(address string) error {
		nc, err := nats.Connect(scheme+"://"+address, append(options, nats.Timeout(server.Patience))...)
		if err == nil {
			nc.Close()
		}
		return err
	}
}

func tryMQTT(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := errors.Join(conn.SetDeadline(time.Now().Add(server.Patience)), send(mqttLogin)(conn)); err != nil {
		return err
	}
	var connack [4]byte
	if _, err := io.ReadFull(conn, connack[:]); err != nil || connack[3] == 0 {
		return err
	}
	return fmt.Errorf("return code %d", connack[3])
}

// tryLeafNode starts a server that connects to the address, and returns what its log says about that.
func tryLeafNode(t *testing.T, address string) error {
	config := fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://%s" }] }`, address)
	leaf := server.Start(t, server.Options{Config: config})
	defer leaf.Stop()
	nc, err := nats.Connect(leaf.URL(""))
	if err != nil {
		return err
	}
	defer nc.Close()
	for start := time.Now(); time.Since(start) < server.Patience; time.Sleep(10 * time.Millisecond) {
		if _, err := nc.Request(echoSubject, nil, time.Second); err == nil {
			return nil
		}
		if strings.Contains(leaf.Stderr(), "[ERR]") {
			break
		}
	}
	return errors.New(leaf.Stderr())
}

func tryHTTP(path string, status int) func(string) error {
	client := http.Client{Timeout: server.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	return func(address string) error {
		response, err := client.Get("http://" + address + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != status {
			return fmt.Errorf("%d: %s", response.StatusCode, body)
		}
		return err
	}
}

// crowd opens connections, and opens each again after the server has closed it. So it also takes the descriptors that
// the server frees meanwhile.
func (e entrance) crowd(t *testing.T, size int) (leave func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for range size {
		running.Go(func() {
			for again := true; again; again = e.awaitTurn(ctx) {
				e.stay(ctx)
			}
		})
	}
	leave = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(leave)
	return leave
}

// awaitTurn waits until a member of the crowd may come back. It reports false if ctx ends first.
func (e entrance) awaitTurn(ctx context.Context) bool {
	if e.turns == nil {
		return wait.Sleep(ctx, time.Second)
	}
	select {
	case <-e.turns:
		return true
	case <-ctx.Done():
		return false
	}
}

func (e entrance) stay(ctx context.Context) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", e.address)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if e.enter == nil || e.enter(conn) == nil {
		_, _ = io.Copy(io.Discard, conn) // until either side closes it
	}
}
