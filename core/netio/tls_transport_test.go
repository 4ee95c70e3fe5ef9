package netio

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// A shortSocket takes a part of each write, sometimes nothing, and passes it on.
type shortSocket struct {
	rng   *rand.Rand
	taken bytes.Buffer
}

func (s *shortSocket) TryWrite(bufs [][]byte) (total int, err error) {
	for _, b := range bufs {
		n := len(b)
		if s.rng.IntN(2) == 0 {
			n = s.rng.IntN(n + 1)
		}
		s.taken.Write(b[:n])
		total += n
		if n < len(b) {
			break
		}
	}
	return total, nil
}

func (s *shortSocket) Write(bufs [][]byte) (total int, err error) {
	for _, b := range bufs {
		s.taken.Write(b)
		total += len(b)
	}
	return total, nil
}

func (s *shortSocket) Interrupt() {}

// replay is the client's connection: what the socket took, once the handshake is
// over.
type replay struct {
	net.Conn
	from *bytes.Buffer // nil during the handshake
}

func (r *replay) Read(p []byte) (int, error) {
	if r.from == nil {
		return r.Conn.Read(p)
	}
	return r.from.Read(p)
}

// established returns the transport of a connection on a socket, and its peer, behind
// the handshake.
func established(tb testing.TB, socket outbox.Transport, version uint16) (*tlsTransport, *tls.Conn, *replay) {
	tb.Helper()
	authority := certstest.NewAuthority(tb, "Root")
	near, far := net.Pipe()
	tb.Cleanup(func() { near.Close(); far.Close() })
	s := &tlsTransport{socket: socket}
	s.records.Conn = near
	s.records.pace = &handshakePace{setDeadline: func(time.Time) error { return nil }}
	s.conn = tls.Server(&s.records, &tls.Config{
		Certificates:                []tls.Certificate{authority.Issue(tb, certstest.Localhost()).Certificate},
		DynamicRecordSizingDisabled: true,
		SessionTicketsDisabled:      true, // nobody reads them off the pipe
		MaxVersion:                  version,
	})
	r := &replay{Conn: far}
	peer := tls.Client(r, authority.Client(nil))
	done := make(chan error, 1)
	go func() { done <- peer.Handshake() }()
	if err := s.conn.Handshake(); err != nil {
		tb.Fatal(err)
	}
	if err := <-done; err != nil {
		tb.Fatal(err)
	}
	s.records.pace = nil
	s.phase.Store(encrypted)
	return s, peer, r
}

// However little the socket takes at a time, what is offered as an outbox offers
// it arrives once and in order.
func TestTLSSurvivesShortWrites(t *testing.T) {
	t.Parallel()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for seed := range testsize.ForRace[uint64](8, 2) {
			t.Run(fmt.Sprintf("%s, %d", tls.VersionName(version), seed), func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 1))
				socket := &shortSocket{rng: rng}
				s, peer, r := established(t, socket, version)
				r.from = &socket.taken
				var want []byte
				for range 50 {
					bufs := batch(rng)
					for _, b := range bufs {
						want = append(want, b...)
					}
					offer(t, s, rng, bufs)
				}
				got := make([]byte, len(want))
				if _, err := io.ReadFull(peer, got); err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(got, want) {
					t.Fatalf("%d bytes differ", len(want))
				}
				if s.records.hasOutput() || s.ahead != 0 {
					t.Errorf("something is left: %d bytes ahead", s.ahead)
				}
			})
		}
	}
}

// batch is output of all sizes, in one piece or many.
func batch(rng *rand.Rand) [][]byte {
	bufs := make([][]byte, 1+rng.IntN(4))
	for i := range bufs {
		bufs[i] = make([]byte, rng.IntN(1<<rng.IntN(19)))
		for j := range bufs[i] {
			bufs[i][j] = byte(rng.Uint32())
		}
	}
	return bufs
}

// offer writes bufs as an outbox does: what was not taken is offered again, in
// other pieces, to the writer that waits or to the next one that does not.
func offer(t *testing.T, s *tlsTransport, rng *rand.Rand, bufs [][]byte) {
	t.Helper()
	left := bytes.Join(bufs, nil)
	for first := true; first || len(left) > 0; first = false {
		piece := bufs
		if !first {
			piece = [][]byte{left[:1+rng.IntN(len(left))]}
		}
		write := s.TryWrite
		if rng.IntN(4) == 0 {
			write = s.Write
		}
		n, err := write(piece)
		if err != nil {
			t.Fatal(err)
		}
		left = left[n:]
	}
}

// A tls.Conn is given whole records, and whatever is none without waiting for more.
func TestOnlyCompleteRecordsAreRead(t *testing.T) {
	t.Parallel()
	record := "\x17\x03\x03\x00\x05hello"
	tests := []struct {
		name, in string
		want     int
	}{
		{"nothing", "", 0},
		{"half a header", record[:4], 0},
		{"half a record", record[:9], 0},
		{"a record", record, 10},
		{"two records", record + record, 10},
		{"an empty record", "\x17\x03\x03\x00\x00", 5},
		{"too long a record", "\x17\x03\x03\xff\xffhello", 10},
		{"no record", "GET / HTTP/1.1\r\n", 16},
	}
	for _, tt := range tests {
		if got := completeRecord([]byte(tt.in)); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}

// A peer that asks for answers of TLS itself and does not read them does not fill
// the memory.
func TestTLSRepliesAreBounded(t *testing.T) {
	t.Parallel()
	var w recordConn
	var err error
	for n := 0; err == nil; n += 1 << 10 {
		if n > 2*maxRecordBacklog {
			t.Fatalf("%d bytes were taken", n)
		}
		_, err = w.Write(make([]byte, 1<<10))
	}
	w.release()
	if w.hasOutput() {
		t.Error("something is left")
	}
}

// discard is a socket that takes everything.
type discard struct{}

func (discard) TryWrite(bufs [][]byte) (int, error) { return outbox.Size(bufs), nil }
func (discard) Write(bufs [][]byte) (int, error)    { return outbox.Size(bufs), nil }
func (discard) Interrupt()                          {}

// BenchmarkTLSWrite is what sealing a batch costs.
func BenchmarkTLSWrite(b *testing.B) {
	for _, size := range []int{128, 16 << 10, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s, _, _ := established(b, discard{}, tls.VersionTLS13)
			bufs := [][]byte{make([]byte, size)}
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.TryWrite(bufs); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestIdleTLSConnectionKeepsNoReadBuffer(t *testing.T) {
	t.Parallel()
	s, _, _ := established(t, &shortSocket{}, tls.VersionTLS13)
	r := &tlsReader{transport: s}
	defer r.Release()
	r.records.buf = buffer.New(2 * largeRead) // no pool takes it back
	memory := weak.Make(&r.Space()[0])
	n := copy(r.Space(), []byte{recordHandshake}) // the start of a record, of which the handler sees nothing
	if status := r.Feed(new(leaving), n); status != More {
		t.Fatalf("status %v", status)
	}
	r.Shrink()
	runtime.GC()
	if memory.Value() != nil {
		t.Error("the buffer is still in memory")
	}
}
