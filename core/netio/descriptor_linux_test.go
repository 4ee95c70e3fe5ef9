//go:build linux && !ordinary

package netio_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/test/kit/wire"
)

func unregister(t *testing.T, client *session.Conn) {
	t.Helper()
	eventually(t, "the connection is unregistered", func() bool { return netio.MakeBusy(client) })
}

// Both have to wait for their sockets, for which the runtime has to know of them again.
func TestUnregisteredConnectionsTakeAFlood(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	from, publisher := polled(t, b)
	to, subscriber := polled(t, b)
	to.Send("SUB flood 1\r\n")
	payload := strings.Repeat("x", 1<<19)
	const messages = 32
	for range 2 {
		to.Sync()
		eventually(t, "the publisher is polled", func() bool { from.Sync(); return netio.IsPolled(publisher) })
		unregister(t, publisher)
		unregister(t, subscriber)
		from.Send(strings.Repeat(wire.Pub("flood", payload), messages))
		from.Sync()
		for range messages {
			to.Expect(wire.Msg("flood", "1", payload))
		}
	}
}

func TestUnregisteredConnectionsEnd(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	leaving, client := polled(t, b)
	unregister(t, client)
	leaving.Sync()
	leaving.CloseWrite()
	leaving.ExpectClosed()

	wrong, client := polled(t, b)
	unregister(t, client)
	wrong.Send("NONSENSE\r\n")
	wrong.ExpectFatal("Unknown Protocol Operation")
	eventually(t, "nobody is left", func() bool { return b.Connections() == 0 })

	_, client = polled(t, b)
	unregister(t, client) // for the end of the broker
}

// Crowded rounds and pauses alternate, and nobody is forgotten between them.
func TestBusyPeriodsComeAndGo(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	all := make([]*wire.Conn, 24)
	for i := range all {
		all[i], _ = polled(t, b)
	}
	for round := range 1000 {
		some := all[:1+round%len(all)]
		for _, c := range some {
			c.Send("PING\r\n")
		}
		for _, c := range some {
			c.Expect("PONG\r\n")
		}
	}
}
