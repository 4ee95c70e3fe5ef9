//go:build integration

package clientprotocol

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	deflate  = "Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits"
	browser  = "User-Agent: Mozilla/5.0"
	noTLS    = "no_tls: true\n"
	rsv1     = 4
	patience = testcluster.Patience
)

// cases are the parallel subtests of a test, by name.
type cases map[string]func(t *testing.T)

func (all cases) run(t *testing.T) {
	t.Parallel()
	for name, test := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %.300q, want %.300q", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func failsWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %q", err, text)
	}
}

// webSocketSettings returns those of a single server with a websocket block and other options.
func webSocketSettings(block, config string) testcluster.Settings {
	return testcluster.Settings{
		Standalone: true, Config: fmt.Sprintf("%s\nwebsocket {\nhost: 127.0.0.1\nport: -1\n%s\n}", config, block),
	}
}

func startWebSocket(t *testing.T, block, config string) *testcluster.Server {
	t.Helper()
	return testcluster.Start(t, testcluster.Options{}).Add(webSocketSettings(block, config))
}

func address(s *testcluster.Server) string { return s.Node().Addresses().WebSocket.String() }

func natsClient(t *testing.T, url string, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc := must(nats.Connect(url, append(options, nats.NoReconnect(), nats.Timeout(patience))...))(t)
	t.Cleanup(nc.Close)
	return nc
}

// monitor returns a monitoring document of a server with "http: 127.0.0.1:-1".
func monitor(t *testing.T, s *testcluster.Server, path string) (document map[string]any) {
	t.Helper()
	response := must(http.Get("http://" + s.Node().Addresses().Monitoring.String() + path))(t)
	defer response.Body.Close()
	equal(t, json.NewDecoder(response.Body).Decode(&document), nil)
	return document
}

// webSocketClient is a raw WebSocket client.
type webSocketClient struct {
	t        *testing.T
	conn     net.Conn
	in       *bufio.Reader
	response *http.Response
	info     map[string]any
	text     []byte // received and not yet expected
}

// request returns a valid upgrade request with more headers.
func request(path string, headers ...string) string {
	return strings.Join(append([]string{
		"GET " + path + " HTTP/1.1", "Host: Example.com", "Upgrade: websocket", "Connection: Upgrade",
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version: 13",
	}, headers...), "\r\n") + "\r\n\r\n"
}

func dial(t *testing.T, s *testcluster.Server, text string) *webSocketClient {
	t.Helper()
	conn := must(vnet.Local().Dial("tcp", address(s)))(t)
	t.Cleanup(func() { conn.Close() })
	equal(t, conn.SetDeadline(time.Now().Add(patience)), nil)
	c := &webSocketClient{t: t, conn: conn, in: bufio.NewReader(conn)}
	c.write([]byte(text))
	return c
}

// ask sends a request and reads the response.
func ask(t *testing.T, s *testcluster.Server, text string) *webSocketClient {
	t.Helper()
	c := dial(t, s, text)
	c.response = must(http.ReadResponse(c.in, nil))(t)
	return c
}

// open upgrades a connection and reads INFO.
func open(t *testing.T, s *testcluster.Server, headers ...string) *webSocketClient {
	t.Helper()
	c := ask(t, s, request("/", headers...))
	equal(t, c.response.StatusCode, 101)
	c.info = c.readInfo()
	return c
}

// ready is open with a login.
func ready(t *testing.T, s *testcluster.Server, headers ...string) *webSocketClient {
	t.Helper()
	c := open(t, s, headers...)
	c.login("")
	return c
}

func (c *webSocketClient) login(members string) {
	c.t.Helper()
	c.send(`CONNECT {"verbose":false` + members + "}\r\nPING\r\n")
	c.expect("PONG\r\n")
}

// refused expects a login to fail.
func (c *webSocketClient) refused(members string) {
	c.t.Helper()
	c.send(`CONNECT {"verbose":false` + members + "}\r\n")
	c.expect("-ERR 'Authorization Violation'\r\n")
	c.expectClose(1008, "Authentication Failure")
}

func (c *webSocketClient) write(p []byte) {
	c.t.Helper()
	must(c.conn.Write(p))(c.t)
}

// frame returns a masked frame.
func frame(op ws.OpCode, fin bool, rsv byte, payload string) []byte {
	f := ws.NewFrame(op, fin, []byte(payload))
	f.Header.Rsv = rsv
	return ws.MustCompileFrame(ws.MaskFrameInPlace(f))
}

func (c *webSocketClient) send(text string) { c.write(frame(ws.OpBinary, true, 0, text)) }

func compress(text string) string {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.BestSpeed)
	io.WriteString(w, text)
	w.Flush()
	return string(out.Bytes()[:out.Len()-4])
}

// message returns the frames and the payload of the next message or control frame.
func (c *webSocketClient) message() (frames []ws.Header, payload []byte) {
	c.t.Helper()
	for len(frames) == 0 || !frames[len(frames)-1].Fin {
		h := must(ws.ReadHeader(c.in))(c.t)
		body := must(io.ReadAll(io.LimitReader(c.in, h.Length)))(c.t)
		frames, payload = append(frames, h), append(payload, body...)
	}
	if frames[0].Rsv1() {
		payload = append(payload, "\x00\x00\xff\xff\x01\x00\x00\xff\xff"...)
		payload = must(io.ReadAll(flate.NewReader(bytes.NewReader(payload))))(c.t)
	}
	if frames[0].OpCode == ws.OpBinary && string(payload) == "PING\r\n" {
		return c.message() // the server's own, which a slow machine leaves time for
	}
	return frames, payload
}

// receive adds a data message to text, and returns its frames.
func (c *webSocketClient) receive() []ws.Header {
	c.t.Helper()
	frames, payload := c.message()
	if frames[0].OpCode != ws.OpBinary || frames[0].Masked {
		c.t.Fatalf("got %+v with %q, want unmasked binary data", frames[0], payload)
	}
	c.text = append(c.text, payload...)
	return frames
}

// expect reads text, and returns the frames that it came in.
func (c *webSocketClient) expect(text string) (frames []ws.Header) {
	c.t.Helper()
	for len(c.text) < len(text) {
		frames = append(frames, c.receive()...)
	}
	equal(c.t, string(c.text[:len(text)]), text)
	c.text = c.text[len(text):]
	return frames
}

func (c *webSocketClient) readInfo() (info map[string]any) {
	c.t.Helper()
	c.expect("INFO ")
	for !bytes.Contains(c.text, []byte("\r\n")) {
		c.receive()
	}
	line, rest, _ := bytes.Cut(c.text, []byte("\r\n"))
	c.text = rest
	equal(c.t, json.Unmarshal(line, &info), nil)
	return info
}

func (c *webSocketClient) expectControl(op ws.OpCode, payload string) {
	c.t.Helper()
	frames, got := c.message()
	equal(c.t, fmt.Sprintf("%d %q", frames[0].OpCode, got), fmt.Sprintf("%d %q", op, payload))
}

func closeBody(code int, text string) string {
	return string([]byte{byte(code >> 8), byte(code)}) + text
}

func (c *webSocketClient) expectClose(code int, text string) {
	c.t.Helper()
	c.expectControl(ws.OpClose, closeBody(code, text))
	c.expectEnd()
}

func (c *webSocketClient) expectEnd() {
	c.t.Helper()
	b, err := c.in.ReadByte()
	if timeout, ok := err.(net.Error); err == nil || ok && timeout.Timeout() {
		c.t.Fatalf("got byte %#x and error %v, want the end of the connection", b, err)
	}
}

// echo returns the operations that publish a payload to the client itself, and the resulting message.
func echo(payload string) (sent, received string) {
	return fmt.Sprintf("SUB a 1\r\nPUB a %d\r\n%s\r\nUNSUB 1\r\n", len(payload), payload),
		fmt.Sprintf("MSG a 1 %d\r\n%s\r\n", len(payload), payload)
}
