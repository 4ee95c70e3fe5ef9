package netio

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
)

const refusal = "-ERR 'refused'\r\n"

// refusingServer writes an error to each client and closes its connection.
type refusingServer struct {
	*Network
	t        *testing.T
	listener net.Listener
	portable bool
}

func onBothSockets(t *testing.T, limits lingerLimits, test func(t *testing.T, s *refusingServer)) {
	t.Parallel()
	for name, portable := range map[string]bool{"default": false, "portable": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			c := timing.New(clock.System())
			defer c.Close()
			s := &refusingServer{Network: NewNetwork(c, nil), t: t, listener: listener, portable: portable}
			defer s.Close() // with a timeout of an hour, this hangs unless it ends the lingering
			s.lingerLimits = limits
			test(t, s)
		})
	}
}

// refuse returns a client that the server has refused, and the server's side of it.
func (s *refusingServer) refuse() (net.Conn, *Conn) {
	s.t.Helper()
	client, err := net.Dial("tcp", s.listener.Addr().String())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { client.Close() })
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	accepted, err := s.listener.Accept()
	if err != nil {
		s.t.Fatal(err)
	}
	c, err := s.Adopt(accepted)
	if err != nil {
		s.t.Fatal(err)
	}
	if s.portable {
		c.socket = newPortableSocket(accepted)
	}
	if _, err := c.Transport().Write([][]byte{[]byte(refusal)}); err != nil {
		s.t.Fatal(err)
	}
	c.Transport().Interrupt()
	c.Close()
	return client, c
}

func (s *refusingServer) awaitLingering(want int32) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); s.lingering.Load() != want; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("%d sockets linger, want %d", s.lingering.Load(), want)
		}
	}
}

func TestRefusedClientFinishesWritingAndReadsTheError(t *testing.T) {
	onBothSockets(t, lingerLimits{time.Hour, 1 << 30, 1}, func(t *testing.T, s *refusingServer) {
		client, conn := s.refuse()
		block := make([]byte, 64<<10)
		for range 128 {
			if _, err := client.Write(block); err != nil {
				t.Fatal(err)
			}
			conn.Transport().Interrupt() // as a timer of the closed connection may do
		}
		if got, err := io.ReadAll(client); string(got) != refusal || err != nil {
			t.Fatalf("read %q and %v, want the error and an orderly end", got, err)
		}
		client.Close()
		s.awaitLingering(0)
	})
}

func TestLingeringEndsAtTheTimeout(t *testing.T) {
	onBothSockets(t, lingerLimits{time.Millisecond, 1 << 30, 1}, func(_ *testing.T, s *refusingServer) {
		s.refuse()
		s.awaitLingering(0)
	})
}

func TestLingeringEndsAtTheByteLimit(t *testing.T) {
	onBothSockets(t, lingerLimits{time.Hour, 1000, 1}, func(t *testing.T, s *refusingServer) {
		client, _ := s.refuse()
		if _, err := client.Write(make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
		s.awaitLingering(0)
	})
}

func TestSocketsBeyondTheLimitDoNotLinger(t *testing.T) {
	onBothSockets(t, lingerLimits{time.Hour, 1 << 30, 2}, func(t *testing.T, s *refusingServer) {
		for range 5 {
			client, _ := s.refuse()
			if got, err := io.ReadAll(client); string(got) != refusal || err != nil {
				t.Fatalf("read %q and %v, want the error and an orderly end", got, err)
			}
		}
		s.awaitLingering(2)
	})
}
