package websocket

import (
	"bufio"
	"bytes"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session"
)

// sink records a decoded stream.
type sink struct {
	netio.Handler
	link    netio.Link
	stream  []byte
	failure string
}

func (s *sink) Ingest(p []byte) (int, netio.Status) {
	s.stream = append(s.stream, p...)
	return len(p), netio.More
}
func (s *sink) EndBatch()               {}
func (s *sink) Link() *netio.Link       { return &s.link }
func (s *sink) FramingFailed(err error) { s.failure = err.Error() }
func (s *sink) CloseReason() string     { return "" }

// shortWriter takes a random part of each write.
type shortWriter struct {
	outbox.Transport
	random *rand.Rand
	wire   []byte
}

func (w *shortWriter) TryWrite(bufs [][]byte) (int, error) {
	p := bytes.Join(bufs, nil)
	p = p[:min(len(p), w.random.IntN(1<<w.random.IntN(19)))]
	w.wire = append(w.wire, p...)
	return len(p), nil
}

func (w *shortWriter) Interrupt() {}

func testConn(m mode, lower outbox.Transport, maxPayload int) *Conn {
	return newConn(new(netio.Conn), lower, nil, m, func() int { return maxPayload })
}

// decode reads wire in pieces of the sizes that next returns.
func decode(m mode, maxPayload int, wire []byte, next func() int) *sink {
	c, s := testConn(m, new(shortWriter), maxPayload), new(sink)
	s.link.Outbox = new(outbox.Outbox)
	s.link.Outbox.Init(c, nil, new(outbox.Limits), &timing.Clock{Clock: clock.System()})
	s.link.Outbox.Close(false) // pongs stay queued
	c.SetOwner(s)
	var in netio.Reader
	for h := c.Wrap(s); len(wire) > 0; in.Shrink() {
		n := copy(in.Space(), wire[:min(len(wire), next())])
		if wire = wire[n:]; in.Feed(h, n) == netio.Closed {
			break
		}
	}
	return s
}

func TestStreamSurvivesShortWritesAndSplitReads(t *testing.T) {
	t.Parallel()
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		flip := func() bool { return r.IntN(2) == 0 }
		m := mode{client: true, masked: flip(), compress: flip(), browser: flip(), safari: flip()}
		maxPayload, socket := 1<<(3+r.IntN(18)), &shortWriter{random: r}
		stream := make([]byte, r.IntN(min(1<<r.IntN(19), 500*maxPayload)))
		for i := range stream {
			if stream[i] = byte(r.Uint32()); i%40 >= 20 {
				stream[i] = stream[i-20]
			}
		}
		c := testConn(m, socket, maxPayload)
		for rest := stream; len(rest) > 0; {
			if r.IntN(4) == 0 {
				c.queuePong([]byte("pong"))
			}
			offered := rest[:r.IntN(len(rest)+1)]
			cut := r.IntN(len(offered) + 1)
			n, err := c.TryWrite([][]byte{offered[:cut], nil, offered[cut:]})
			if rest = rest[n:]; err != nil {
				t.Fatal(err)
			}
		}
		m.client = false
		peerMaxPayload := 1 << (3 + r.IntN(18)) // the two ends of a leaf node connection may differ
		got := decode(m, peerMaxPayload, socket.wire, func() int { return 1 + r.IntN(1<<r.IntN(18)) })
		if got.failure != "" || !bytes.Equal(got.stream, stream) {
			t.Fatalf("seed %d, %+v: got %d of %d bytes, failure %q", seed, m, len(got.stream), len(stream), got.failure)
		}
	}
}

// FuzzFrames checks that the result does not depend on how the input is split.
func FuzzFrames(f *testing.F) {
	c := testConn(mode{client: true, masked: true}, nil, 0)
	text := []byte(strings.Repeat("PING\r\n", 30))
	f.Add(c.appendPlain(nil, [][]byte{text}, 0, len(text), 130), uint8(1))
	f.Add(c.appendCompressed(nil, [][]byte{text}, 0, len(text), 9), uint8(3))
	f.Add(c.appendFrame(nil, ws.Header{Fin: true, OpCode: ws.OpClose}, closePayload(1000, "bye")), uint8(0))
	f.Add([]byte("\x89\x01x\x82\x7f\x7f\xff\xff\xff\xff\xff\xff\xffdata"), uint8(2))
	f.Fuzz(func(t *testing.T, wire []byte, size uint8) {
		m := mode{compress: true}
		whole := decode(m, 100, wire, func() int { return len(wire) })
		split := decode(m, 100, wire, func() int { return int(size) + 1 })
		if whole.failure != split.failure || !bytes.Equal(whole.stream, split.stream) {
			t.Fatalf("whole: %q, %q; split: %q, %q", whole.stream, whole.failure, split.stream, split.failure)
		}
	})
}

const testKey = "dGhlIHNhbXBsZSBub25jZQ=="

func testServer(compress bool) *Server {
	serve := func(*Conn, session.Upgrade) {}
	return &Server{
		options:   Options{Compress: compress, SameOrigin: true, Cookies: Cookies{User: "u"}},
		endpoints: Endpoints{Clients: serve, LeafNodes: serve, MQTT: serve},
	}
}

func TestBothSidesOfAHandshakeAgree(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 0))
	for range 500 {
		path, offered := make([]byte, r.IntN(8)), r.IntN(2) == 0
		for i := range path {
			path[i] = "/a.% \r\n?#\xff"[r.IntN(10)]
		}
		request := Request{
			URL:      &url.URL{Host: "hub:80", Path: "/" + string(path)},
			Compress: r.IntN(2) == 0, NoMasking: r.IntN(2) == 0,
		}
		u, refused := testServer(offered).negotiate(request.encode(testKey), false)
		if refused != nil {
			t.Fatalf("%q: %s", request.encode(testKey), refused.cause)
		}
		m, err := request.checkResponse(u.response, testKey)
		want := mode{masked: !request.NoMasking, compress: request.Compress && offered}
		if m.client = false; err != nil || m != want || u.mode != want {
			t.Fatalf("%+v: client %+v, server %+v, error %v", request, m, u.mode, err)
		}
	}
}

// FuzzHandshake checks that every request gets a well-formed response.
func FuzzHandshake(f *testing.F) {
	request := Request{URL: &url.URL{Host: "hub"}, Compress: true}
	f.Add(request.encode(testKey))
	f.Add([]byte("GET /mqtt HTTP/1.1\r\nHost: a\r\nOrigin: http://a\r\nCookie: u=\"b\"\r\n\r\n"))
	f.Add([]byte("HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n"))
	f.Fuzz(func(t *testing.T, head []byte) {
		if _, err := request.checkResponse(head, "another key"); err == nil {
			t.Fatal("a response without the accept key was taken")
		}
		var response []byte
		if u, refused := testServer(true).negotiate(head, false); refused == nil {
			response = u.response
		} else if response = refused.response(); strings.ContainsAny(refused.cause, "\r\n") {
			t.Fatalf("the cause %q breaks a log line", refused.cause)
		}
		parsed, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(response)), nil)
		if err != nil || len(parsed.Header) > 6 {
			t.Fatalf("%q: %v", response, err)
		}
	})
}
