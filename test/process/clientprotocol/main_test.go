//go:build integration

package clientprotocol

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfCore(m)) }

const (
	unknownOperation = "Unknown Protocol Operation"
	notAuthorized    = "Authorization Violation"
	withHeaders      = `"headers":true`
	withNoResponders = `"headers":true,"no_responders":true`
	noEcho           = `"echo":false`
)

// start runs a server in this process. Paths in the configuration must be absolute.
func start(t *testing.T, config string) *server.Server {
	t.Helper()
	return virtual.StartRealTime(t, server.Options{Config: config})
}

// startProgram runs a server as a child process, in a working directory of its own.
func startProgram(t *testing.T, config string) *server.Server {
	t.Helper()
	return server.Start(t, server.Options{Config: config})
}

// startVirtual runs a server in this process on a virtual clock.
func startVirtual(t *testing.T, config string) (*server.Server, *clocktest.Manual) {
	t.Helper()
	clock := virtual.NewClock()
	return virtual.Start(t, clock, server.Options{Config: config}), clock
}

// tick is the resolution of the server's timers.
const tick = clock.Tick

// line is one line of the checklist, tested on a server of its group.
type line struct {
	name string
	test func(t *testing.T, s *server.Server)
}

// check runs the lines in parallel.
func check(t *testing.T, s *server.Server, lines []line) {
	for _, l := range lines {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			l.test(t, s)
		})
	}
}

// watch subscribes another connection to subjects, with the sids 1, 2, ...
func watch(t *testing.T, s *server.Server, subjects ...string) *wire.Conn {
	t.Helper()
	c := wire.Ready(t, s.Addr())
	for i, subject := range subjects {
		c.Send("SUB ", subject, " ", string(rune('1'+i)), "\r\n")
	}
	c.Sync()
	return c
}
