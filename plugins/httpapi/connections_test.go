package httpapi_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// overHTTP1 runs a test against a server without TLS, and one with it.
func overHTTP1(t *testing.T, config string, test func(*testing.T, *site)) {
	for name, start := range map[string]func(*testing.T, string) *site{"plain": start, "TLS": startHTTP2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t, config))
		})
	}
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// dial opens a connection for HTTP/1.
func (s *site) dial() halfCloser {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.address)
	s.check(err)
	s.t.Cleanup(func() { conn.Close() })
	s.check(conn.SetDeadline(time.Now().Add(2 * natsgo.Patience)))
	if s.scheme == "http" {
		return conn.(halfCloser)
	}
	config := s.http.Transport.(*http.Transport).TLSClientConfig.Clone()
	config.NextProtos = nil
	config.ServerName = "localhost"
	return tls.Client(conn, config)
}

// receive reads the head of the response to a request.
func (s *site) receive(conn net.Conn, request *http.Request) *http.Response {
	s.t.Helper()
	r, err := http.ReadResponse(bufio.NewReader(conn), request)
	s.check(err)
	return r
}

// halfClose sends a request of app, and closes the sending side as `nc -N` does.
func (s *site) halfClose(line, body string) (net.Conn, *http.Response) {
	s.t.Helper()
	conn, request := s.dial(), s.newRequest("app", line, body)
	s.check(request.Write(conn))
	s.check(conn.CloseWrite())
	return conn, s.receive(conn, request)
}

func TestCallerThatClosesItsSendingSideGetsTheResult(t *testing.T) {
	t.Parallel()
	overHTTP1(t, rejector+app(""), func(t *testing.T, s *site) {
		nc := s.withData().Conn()
		_, err := nc.Subscribe("echo", func(m *nats.Msg) { m.Respond(m.Data) })
		s.check(err)
		natsgo.Flush(t, nc)
		do := func(line, body string) response {
			t.Helper()
			_, r := s.halfClose(line, body)
			return s.read(r)
		}
		for i, body := range []string{"", "a", strings.Repeat("b", 16<<10+1), strings.Repeat("c", 100<<10)} {
			do("POST /v1/store/orders.new", body).expect(200, fmt.Sprintf(`"seq":%d`, i+1))
			do("POST /v1/publish/a", body).expect(202, "")
			do("POST /v1/request/echo", body).expect(200, body)
			do("PUT /v1/kv/b/k", body).expect(200, fmt.Sprintf(`"revision":%d`, 2*i+1))
			do("GET /v1/kv/b/k", "").expect(200, body)
			do("DELETE /v1/kv/b/k", "").expect(204, "")
			do("POST /v1/store/orders.checked", `{"total":-1}`).expect(403, "negative total")
		}
	})
}

func TestEventsOutlastTheSendingSideButNotTheConnection(t *testing.T) {
	t.Parallel()
	overHTTP1(t, app(""), func(_ *testing.T, s *site) {
		js := s.withData()
		for path, id := range map[string]string{"/v1/subscribe/orders.>": "", ordersPath + "?after=now": "stored"} {
			conn, r := s.halfClose("GET "+path, "")
			s.check(expectStatus(r, 200))
			reader := &events{s, conn, bufio.NewReader(r.Body)}
			if id != "" {
				id = fmt.Sprint(reader.next().After + 1)
			}
			for range 6 { // lines: the server writes comments to learn whether the caller still reads
				_, err := reader.lines.ReadString('\n')
				s.check(err)
			}
			s.store(js, "orders.new", "a")
			reader.expect(id, "a")
			conn.Close()
			s.awaitConnections(0)
		}
	})
}

func TestPullWaitsForACallerThatStillReadsButNotForOneThatHasLeft(t *testing.T) {
	t.Parallel()
	config := strings.Replace(app(""), "jetstream: enabled",
		`jetstream: enabled, mappings { next: "$JS.API.CONSUMER.MSG.NEXT.ORDERS.w" }`, 1)
	overHTTP1(t, config, func(t *testing.T, s *site) {
		js := s.withData()
		consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
			Durable: "w", AckWait: time.Hour,
		})
		s.check(err)
		awaitPulls := func(want int) {
			t.Helper()
			poll.Until(t, func() error {
				info, err := consumer.Info(t.Context())
				if err == nil && info.NumWaiting != want {
					return fmt.Errorf("%d pulls wait, want %d", info.NumWaiting, want)
				}
				return err
			})
		}
		for _, name := range []string{"$JS.API.CONSUMER.MSG.NEXT.ORDERS.w", "next"} {
			request := s.newRequest("app", "POST /v1/request/"+name+"?timeout=10m", "")
			leaving := s.dial()
			s.check(request.Write(leaving))
			awaitPulls(1)
			leaving.Close()
			awaitPulls(0)

			reading := s.dial()
			s.check(request.Write(reading))
			s.check(reading.CloseWrite())
			input := bufio.NewReader(reading)
			_, err := input.Peek(len("HTT")) // the server is probing the connection
			s.check(err)
			s.store(js, "orders.new", name)
			r, err := http.ReadResponse(input, request)
			s.check(err)
			s.read(r).expect(200, name)
		}
	})
}

func TestProbedRequestGetsItsResponseWhileTheServerStops(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	nc := s.nats("app")
	questions := natsgo.Subscribe(t, nc, "ask")
	natsgo.Flush(t, nc)
	conn, request := s.dial(), s.newRequest("app", "POST /v1/request/ask?timeout=10m", "")
	s.check(request.Write(conn))
	s.check(conn.CloseWrite())
	input := bufio.NewReader(conn)
	_, err := input.Peek(1)
	s.check(err)
	natsgo.Expect(t, questions, "ask", "")
	s.Stop()
	r, err := http.ReadResponse(input, request)
	s.check(err)
	s.read(r).expect(503, "shutting down")
}
