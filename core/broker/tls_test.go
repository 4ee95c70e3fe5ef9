package broker_test

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// security is what both sides of TLS tests need.
type security struct {
	authority *certstest.Authority
	server    *tls.Config
	client    *tls.Config
}

func newSecurity(tb testing.TB) *security {
	tb.Helper()
	a := certstest.NewAuthority(tb, "Root")
	return &security{
		authority: a,
		server:    &tls.Config{Certificates: []tls.Certificate{a.Issue(tb, certstest.Localhost()).Certificate}},
		client:    a.Client(nil),
	}
}

// start runs a broker that speaks TLS as t says, with the certificate of s.
func (s *security) start(tb testing.TB, t broker.TLS, o broker.Options) *broker.Broker {
	tb.Helper()
	t.Config = s.server
	o.TLS = &t
	return brokertest.Start(tb, o)
}

// The published Go client does over TLS what it does in clear, and both kinds of
// clients meet.
func TestTLSEmbedded(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{AllowPlain: true}, broker.Options{})
	secure := func(t *testing.T) *nats.Conn { return natsgo.Connect(t, b.URL(), nats.Secure(s.client)) }
	clear := func(t *testing.T) *nats.Conn { return natsgo.Connect(t, b.URL()) }
	tests := []struct {
		name     string
		from, to func(*testing.T) *nats.Conn
	}{
		{"TLS to TLS", secure, secure}, {"TLS to clear", secure, clear}, {"clear to TLS", clear, secure},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			sender, receiver := tt.from(t), tt.to(t)
			t.Run("publish", func(t *testing.T) { publishEmbedded(t, sender, receiver) })
			t.Run("request", func(t *testing.T) { requestEmbedded(t, sender, receiver) })
			t.Run("queue", func(t *testing.T) { queueEmbedded(t, sender, receiver) })
			t.Run("headers", func(t *testing.T) { headersEmbedded(t, sender, receiver) })
		})
	}
}

// Inside the process there is no TLS, and nobody is told of any.
func TestTLSInProcess(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{}, broker.Options{})
	inside := natsgo.Connect(t, "", nats.InProcessServer(b))
	requestEmbedded(t, inside, natsgo.Connect(t, b.URL(), nats.Secure(s.client)))
}

// Every version and kind of cipher that may be configured carries messages.
func TestTLSVersions(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{}, broker.Options{})
	tests := []struct{ version, suite uint16 }{
		{tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256},
		{tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA},
		{tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256},
		{tls.VersionTLS13, 0},
	}
	for _, tt := range tests {
		t.Run(fmt.Sprintf("%s %s", tls.VersionName(tt.version), tls.CipherSuiteName(tt.suite)), func(t *testing.T) {
			config := s.client.Clone()
			config.MaxVersion = tt.version
			if tt.suite != 0 {
				config.CipherSuites = []uint16{tt.suite}
			}
			c := wire.ReadySecure(t, b.Addr().String(), config)
			c.Send("SUB a 1\r\n")
			for _, size := range []int{0, 1, 16 << 10, 200 << 10} {
				text := strings.Repeat("x", size)
				c.Send(wire.Pub("a", text))
				c.Expect(fmt.Sprintf("MSG a 1 %d\r\n%s\r\n", size, text))
			}
		})
	}
}

// Operations cut anywhere, in records of one byte, are put together again.
func TestTLSTinyRecords(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{}, broker.Options{})
	c := wire.ReadySecure(t, b.Addr().String(), s.client)
	c.SendBytes("SUB a 1\r\nPUB a 5\r\nhello\r\nPING\r\n")
	c.Expect("MSG a 1 5\r\nhello\r\n", "PONG\r\n")
}

// What is no record, and records that are cut or forged, end their connection and
// no other.
func TestTLSGarbage(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{}, broker.Options{})
	other := wire.ReadySecure(t, b.Addr().String(), s.client)
	for _, garbage := range []string{
		"GET / HTTP/1.1\r\n\r\n",
		"\x17\x03\x03\x00\x20" + strings.Repeat("x", 32),
		"\x17\x03\x03\xff\xff" + strings.Repeat("x", 100),
		strings.Repeat("\x00", 100<<10),
	} {
		c := wire.ReadySecure(t, b.Addr().String(), s.client)
		if _, err := c.TCP().Write([]byte(garbage)); err != nil {
			t.Fatal(err)
		}
		c.ExpectBroken()
		other.Sync()
	}
	cut := wire.ReadySecure(t, b.Addr().String(), s.client)
	if _, err := cut.TCP().Write([]byte("\x17\x03\x03\x00\x20x")); err != nil {
		t.Fatal(err)
	}
	cut.CloseWrite()
	cut.ExpectBroken()
	eventually(t, "one connection is left", func() bool { return b.Connections() == 1 })
}

// A subscriber that stops reading is cut off as any other, and what others get
// meanwhile is complete.
func TestTLSSlowConsumer(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	log := new(notebook)
	b := s.start(t, broker.TLS{}, broker.Options{MaxPending: 4 << 20, WriteDeadline: time.Hour, Logger: log})
	stuck := wire.ReadySecure(t, b.Addr().String(), s.client)
	if err := stuck.TCP().SetReadBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	stuck.Send("SUB a 1\r\n")
	stuck.Sync()
	reader, publisher := wire.ReadySecure(t, b.Addr().String(), s.client), wire.ReadySecure(t, b.Addr().String(), s.client)
	reader.Send("SUB a 1\r\n")
	reader.Sync()
	payload := strings.Repeat("0123456789abcdef", 4<<10)
	for i := range 500 {
		publisher.Send(wire.Pub("a", payload))
		if got := reader.Next(); got != fmt.Sprintf("MSG a 1 %d\r\n%s\r\n", len(payload), payload) {
			t.Fatalf("message %d is %.60q", i, got)
		}
	}
	publisher.Sync()
	eventually(t, "the stuck subscriber is cut off", func() bool { return b.Connections() == 2 })
	if b.SlowConsumers() != 1 || !log.has("Slow Consumer Detected: MaxPending of 4194304 Exceeded") {
		t.Errorf("%d slow consumers; logged %q", b.SlowConsumers(), log.lines)
	}
}

// A subscriber that pauses gets everything in the end.
func TestTLSPausingSubscriber(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{}, broker.Options{WriteDeadline: time.Hour})
	pausing := wire.ReadySecure(t, b.Addr().String(), s.client)
	if err := pausing.TCP().SetReadBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	pausing.Send("SUB a 1\r\n")
	pausing.Sync()
	publisher := wire.ReadySecure(t, b.Addr().String(), s.client)
	message := func(i int) string { return strings.Repeat(string(rune('a'+i%26)), 1+i*7919%150_000) }
	const many = 200 // some 15 MB, more than sockets take
	for i := range many {
		publisher.Send(wire.Pub("a", message(i)))
	}
	publisher.Sync()
	for i := range many {
		if got, want := pausing.Next(), message(i); got != fmt.Sprintf("MSG a 1 %d\r\n%s\r\n", len(want), want) {
			t.Fatalf("message %d is %d bytes, %.60q", i, len(got), got)
		}
	}
}

// The attempt shows the verified certificate, and whether it names the user.
func TestTLSClientCertificate(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	s.server.ClientAuth, s.server.ClientCAs = tls.RequireAndVerifyClientCert, s.authority.Pool()
	var shown atomic.Pointer[auth.TLSState]
	j := new(judge)
	j.set(func(a *auth.Attempt) auth.Verdict {
		shown.Store(a.TLS)
		return accept(auth.Identity{})(a)
	})
	b := s.start(t, broker.TLS{MapUser: true}, broker.Options{Authenticator: j})
	pair := s.authority.Issue(t, certstest.Named("CN=alice"))
	c := wire.Open(t, b.Addr().String())
	if info := c.Info(); info["tls_verify"] != true || info["tls_required"] != true {
		t.Errorf("INFO is %v", info)
	}
	state := c.Secure(s.authority.Client(pair))
	c.Send(wire.Login())
	c.Sync()
	got := shown.Load()
	if got == nil || !got.MapUser || got.Version != state.Version || got.Cipher != state.CipherSuite {
		t.Fatalf("shown was %+v", got)
	}
	if len(got.PeerCertificates) != 2 || !got.PeerCertificates[1].Equal(s.authority.Certificate) || !got.PeerCertificates[0].Equal(pair.Certificate.Leaf) {
		t.Errorf("shown were %d certificates", len(got.PeerCertificates))
	}
	if conn, err := wire.Open(t, b.Addr().String()).Shake(s.client); err == nil {
		// The refusal comes behind the handshake of TLS 1.3.
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("a client without a certificate got in")
		}
	}
}

// What the handshake established can be asked of a client.
func TestTLSConnectionState(t *testing.T) {
	t.Parallel()
	s := newSecurity(t)
	b := s.start(t, broker.TLS{AllowPlain: true}, broker.Options{})
	for _, secure := range []bool{true, false} {
		c := wire.Open(t, b.Addr().String())
		var want tls.ConnectionState
		if secure {
			want = c.Secure(s.client)
		}
		c.Send(wire.Login())
		c.Sync()
		client, ok := b.Client(uint64(c.Info()["client_id"].(float64)))
		if !ok {
			t.Fatal("the client is unknown")
		}
		switch got := client.ConnectionState(); {
		case secure && (got == nil || got.CipherSuite != want.CipherSuite):
			t.Errorf("the state is %v", got)
		case !secure && got != nil:
			t.Errorf("a plain connection has the state %v", got)
		}
	}
}

// TLS is switched on and off, and certificates change, for connections that come
// later.
func TestTLSReload(t *testing.T) {
	t.Parallel()
	s, other := newSecurity(t), newSecurity(t)
	b := brokertest.Start(t, broker.Options{})
	addr := b.Addr().String()
	plain := wire.Ready(t, addr)
	change(t, b, broker.Options{TLS: &broker.TLS{Config: s.server}})
	first := wire.ReadySecure(t, addr, s.client)
	change(t, b, broker.Options{TLS: &broker.TLS{Config: other.server}})
	second := wire.ReadySecure(t, addr, other.client)
	if _, err := wire.Open(t, addr).Shake(s.client); err == nil {
		t.Error("the old certificate was shown")
	}
	change(t, b, broker.Options{})
	last := wire.Ready(t, addr)
	if _, ok := last.Info()["tls_required"]; ok {
		t.Errorf("INFO is %v", last.Info())
	}
	for _, c := range []*wire.Conn{plain, first, second, last} {
		c.Sync()
	}
}

// Thousands of handshakes that never end disturb nobody, and end when their time
// is over.
func TestTLSHalfOpenHandshakes(t *testing.T) {
	t.Parallel()
	many := testsize.ForRace(2_000, 200)
	s := newSecurity(t)
	b := s.start(t, broker.TLS{Timeout: 8 * time.Second}, broker.Options{Logger: new(notebook)})
	publisher, subscriber := wire.ReadySecure(t, b.Addr().String(), s.client), wire.ReadySecure(t, b.Addr().String(), s.client)
	subscriber.Send("SUB a 1\r\n")
	subscriber.Sync()
	hello := clientHello(t, s)
	var begun []net.Conn
	for i := range many {
		conn, err := net.Dial("tcp", b.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i%2 == 0 {
			continue // not a word
		}
		if _, err := conn.Write(hello); err != nil { // but nothing behind it
			t.Fatal(err)
		}
		begun = append(begun, conn)
	}
	for _, conn := range begun { // a handshake is half open once the broker has computed its answer
		_ = conn.SetReadDeadline(time.Now().Add(patience))
		in := bufio.NewReader(conn)
		_, _ = in.ReadString('\n') // INFO
		if _, err := in.ReadByte(); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a handshake was neither answered nor closed")
		}
	}
	began := time.Now()
	for i := range 100 {
		text := fmt.Sprint("message ", i)
		publisher.Send(wire.Pub("a", text))
		subscriber.Expect(wire.Msg("a", "1", text))
	}
	wire.ReadySecure(t, b.Addr().String(), s.client)
	if took := time.Since(began); took > 7*time.Second {
		t.Errorf("100 messages and a connection took %v", took)
	}
	eventually(t, "only whole connections are left", func() bool { return b.Connections() == 3 })
	publisher.Sync()
}

// clientHello is how a handshake begins.
func clientHello(t *testing.T, s *security) []byte {
	t.Helper()
	near, far := net.Pipe()
	go tls.Client(near, s.client).Handshake()
	defer near.Close()
	hello := make([]byte, 16<<10)
	n, err := far.Read(hello)
	if err != nil {
		t.Fatal(err)
	}
	return hello[:n]
}

// eventually waits for what happens on other goroutines that tell nobody.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.After(patience)
	for tick := time.NewTicker(5 * time.Millisecond); !ok(); {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("waited in vain: %s", what)
		}
	}
}
