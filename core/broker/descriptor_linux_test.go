//go:build linux && !ordinary

package broker_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/wire"
)

func hide(t *testing.T, client *broker.Client) {
	t.Helper()
	eventually(t, "the connection is hidden", func() bool { return broker.Crowd(client) })
}

// Both have to wait for their sockets, for which the runtime has to know of them again.
func TestHiddenConnectionsTakeAFlood(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	from, publisher := member(t, b)
	to, subscriber := member(t, b)
	to.Send("SUB flood 1\r\n")
	payload := strings.Repeat("x", 1<<19)
	const messages = 32
	for range 2 {
		to.Sync()
		eventually(t, "the publisher is a member", func() bool { from.Sync(); return broker.IsMember(publisher) })
		hide(t, publisher)
		hide(t, subscriber)
		from.Send(strings.Repeat(wire.Pub("flood", payload), messages))
		from.Sync()
		for range messages {
			to.Expect(wire.Msg("flood", "1", payload))
		}
	}
}

func TestHiddenConnectionsEnd(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	leaving, client := member(t, b)
	hide(t, client)
	leaving.Sync()
	leaving.CloseWrite()
	leaving.ExpectClosed()

	wrong, client := member(t, b)
	hide(t, client)
	wrong.Send("NONSENSE\r\n")
	wrong.ExpectFatal("Unknown Protocol Operation")
	eventually(t, "nobody is left", func() bool { return b.Connections() == 0 })

	_, client = member(t, b)
	hide(t, client) // for the end of the broker
}

// Crowded rounds and pauses alternate, and nobody is forgotten between them.
func TestCrowdsComeAndGo(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	all := make([]*wire.Conn, 24)
	for i := range all {
		all[i], _ = member(t, b)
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
