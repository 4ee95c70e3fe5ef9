//go:build integration

package clientprotocol

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// TestLargeClose runs beside no other test, because it looks at single delays.
func TestLargeClose(t *testing.T) {
	t.Run("spec 01 #137 closing 100k subscriptions does not stall others", func(t *testing.T) {
		s := start(t, "")
		// A busy machine delays some rounds, and makes the whole close longer too. A broker that stalls delays a
		// message in every round, and for most of the close.
		for range 10 {
			slowest, whole := slowestWhileClosing(t, s)
			if slowest <= max(50*time.Millisecond, whole/4) {
				return
			}
			t.Logf("a message took %s of the close's %s", slowest, whole)
		}
		t.Error("messages waited while a connection with many subscriptions closed")
	})
}

// slowestWhileClosing closes a connection with 100,000 subscriptions and returns how long a message
// of another connection took at most until the last of them was gone, and how long that was.
func slowestWhileClosing(t *testing.T, s *server.Server) (slowest, whole time.Duration) {
	t.Helper()
	const subscriptions = 100_000
	other := wire.Ready(t, s.Addr(), withNoResponders)
	other.Send("SUB alive 1\r\nSUB box 2\r\n")
	other.Sync()
	large := wire.Ready(t, s.Addr())
	var subs strings.Builder
	for i := range subscriptions {
		fmt.Fprintf(&subs, "SUB large.%d.%d %d\r\n", i%100, i, i)
	}
	large.Send(subs.String())
	large.Sync()
	large.Close()

	closed := time.Now()
	last := fmt.Sprintf("large.%d.%d", (subscriptions-1)%100, subscriptions-1)
	for gone := false; !gone; {
		began := time.Now()
		other.Send(wire.PubReply(last, "box", ""), wire.Pub("alive", "?"))
		op := other.Next()
		if gone = op == wire.NoResponders(last, "box", "2"); gone {
			op = other.Next()
		}
		if op != wire.Msg("alive", "1", "?") {
			t.Fatalf("unexpected %q", op)
		}
		slowest = max(slowest, time.Since(began))
	}
	whole = time.Since(closed)
	other.Close()
	return slowest, whole
}
