//go:build integration && unix

package configuration

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// patient is a configuration with a grace period that no test waits out, brief one
// with the shortest that a client can be seen to stay in.
const (
	patient = "lame_duck_duration: \"2h\"\nlame_duck_grace_period: \"1h\"\n"
	brief   = "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"1s\"\n"
)

// informed connects a client that understands an INFO at any time.
func informed(t *testing.T, s *server.Server) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(`"protocol":1`), "PING\r\n")
	c.Expect("PONG\r\n")
	c.ExpectInfo()
	return c
}

// leave makes the server a lame duck.
func leave(t *testing.T, s *server.Server) {
	t.Helper()
	s.Signal(syscall.SIGUSR2)
	s.WaitForAt("INF", "Entering lame duck mode, stop accepting new clients")
}

func TestLameDuck(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #119 lame duck closes listeners and notifies clients", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: patient})
		c, old := informed(t, s), wire.Ready(t, s.Addr())
		leave(t, s)
		info := c.ExpectInfo()
		if info["ldm"] != true || info["connect_urls"] != nil {
			t.Errorf("INFO is %v", info)
		}
		if _, err := net.Dial("tcp", s.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a new connection: %v", err)
		}
		s.Signal(syscall.SIGUSR2) // does nothing more
		reloaded(t, s, patient+"max_payload: 100\n")
		c.Sync()
		old.Sync()
		s.Signal(os.Interrupt)
		s.Wait()
	})
	t.Run("spec 02 #120 lame duck without clients exits at once", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: patient})
		leave(t, s)
		if code := s.Wait(); code != 0 {
			t.Errorf("exit %d", code)
		}
		s.WaitForAt("INF", "Server Exiting..")
	})
	t.Run("spec 02 #121 lame duck spreads closes after the grace period", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: brief})
		const many = 6
		closed := make(chan int, many)
		var conns []*wire.Conn
		for range many {
			conns = append(conns, wire.Ready(t, s.Addr()))
		}
		begun := time.Now()
		leave(t, s)
		for i, c := range conns {
			go func() {
				if err := c.AwaitEnd(); err != nil {
					t.Error(err)
				}
				closed <- i
			}()
		}
		// One at a time, and none before its turn; a busy machine may be late to notice.
		const grace, pause = time.Second, 400 * time.Millisecond
		var order []int
		for i := range many {
			order = append(order, <-closed)
			if after := time.Since(begun); after < grace+time.Duration(i)*pause {
				t.Errorf("client %d was closed after %v", i, after)
			}
		}
		if code := s.Wait(); code != 0 || time.Since(begun) > 25*time.Second {
			t.Errorf("exit %d after %v, when nobody was left long before", code, time.Since(begun))
		}
		s.WaitForAt("INF", "Closing existing clients")
		t.Logf("closed in the order %v", order) // random: core/broker looks at that with more of them
	})
	t.Run("spec 02 #122 signals during lame duck mode", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: patient})
		c := informed(t, s)
		leave(t, s)
		c.ExpectInfo()
		s.Signal(syscall.SIGTERM)
		s.WaitForAt("INF", `Trapped "terminated" signal`)
		c.Sync()
		s.Signal(syscall.SIGUSR1) // goes on working
		s.WaitForAt("INF", "File log re-open ignored, not a file logger")
		s.Signal(os.Interrupt)
		if code := s.Wait(); code != 0 {
			t.Errorf("exit %d", code)
		}
		c.ExpectClosed()
	})
	t.Run("spec 02 #123 lame duck durations are validated", func(t *testing.T) {
		for config, want := range map[string]string{
			"lame_duck_duration: \"29s\"\n":                                      "server.conf:1:0: invalid lame_duck_duration of 29s, minimum is 30 seconds",
			"lame_duck_grace_period: \"-1s\"\n":                                  "server.conf:1:0: invalid lame_duck_grace_period, needs to be positive",
			"lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"30s\"\n":     "lame duck grace period (30s) should be strictly lower than lame duck duration (30s)",
			"lame_duck_duration: \"1m\"\nlame_duck_grace_period: \"1m0.001s\"\n": "lame duck grace period (1m0.001s) should be strictly lower than lame duck duration (1m0s)",
		} {
			s := server.Launch(t, server.Options{Config: config})
			if code := s.Wait(); code != 1 || s.Stderr() != fmt.Sprintf("trellis: %s\n", want) {
				t.Errorf("exit %d, stderr %q, want %q", code, s.Stderr(), want)
			}
		}
	})
	t.Run("clients gone meanwhile", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: brief})
		c := wire.Ready(t, s.Addr())
		leave(t, s)
		c.Close()
		if code := s.Wait(); code != 0 {
			t.Errorf("exit %d", code)
		}
		if !slices.ContainsFunc(s.Log(), func(l server.Line) bool { return l.Text == "Server Exiting.." }) {
			t.Error("the end was not logged")
		}
	})
}
