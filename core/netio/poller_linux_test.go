//go:build linux && !ordinary

package netio_test

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/test/kit/wire"
)

// polled connects a client that the poller serves.
func polled(t *testing.T, b *broker.Broker) (*wire.Conn, *session.Conn) {
	t.Helper()
	if !fastpath.Enabled("raw-sockets") {
		t.Skip("the portable transport has no poller")
	}
	c := wire.Ready(t, b.Addr().String())
	client := b.Sessions().Conn(uint64(c.Info()["client_id"].(float64)))
	if client == nil {
		t.Fatal("the client is not known")
	}
	eventually(t, "the connection is polled", func() bool { return netio.IsPolled(client) })
	return c, client
}

// A connection that brings little has no goroutine of its own. It gets one while it
// brings much.
func TestBusyConnectionLeavesThePoller(t *testing.T) {
	t.Parallel()
	c, client := polled(t, brokertest.Start(t, broker.Options{}))
	whole := strings.Repeat(wire.Pub("nobody", "text"), 1<<16)
	c.Send(whole[:len(whole)-10])
	eventually(t, "it has a goroutine of its own", func() bool { return !netio.IsPolled(client) })
	c.Send(whole[len(whole)-10:])
	for range 2 * netio.ReadsAfterHeavy { // the first may be read together with what was before
		c.Sync()
	}
	eventually(t, "it is polled again", func() bool { return netio.IsPolled(client) })
}

// So does one that keeps others waiting because a service takes its time, again and again.
func TestSlowTriesLeaveThePoller(t *testing.T) {
	t.Parallel()
	manual := clocktest.New()
	b := brokertest.Start(t, broker.Options{Clock: manual})
	s, err := b.NewService(broker.ServiceOptions{
		Handle: func(*broker.Message) {},
		Try:    func(*broker.Message) bool { manual.Advance(time.Millisecond); return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "slow", ""); err != nil {
		t.Fatal(err)
	}
	c, client := polled(t, b)
	eventually(t, "it has a goroutine of its own", func() bool {
		c.Send(wire.Pub("slow", ""))
		return !netio.IsPolled(client)
	})
}

// And one whose messages go to many.
func TestWideFanOutLeavesThePoller(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	c, client := polled(t, b)
	for range 40 {
		receiver := wire.Ready(t, b.Addr().String())
		receiver.Send("SUB all 1\r\n")
		receiver.Sync()
	}
	c.Send(wire.Pub("all", "text"))
	eventually(t, "it has a goroutine of its own", func() bool { return !netio.IsPolled(client) })
}

// One that is busy and always alone does better without the others.
func TestSoleConnectionLeavesThePoller(t *testing.T) {
	t.Parallel()
	c, client := lone(t, brokertest.Start(t, broker.Options{Clock: clocktest.New()}))
	eventually(t, "it is polled again after a pause", func() bool { return netio.IsPolled(client) })
	c.Sync()
}

// lone connects a client that has left the poller for being alone. The broker's clock must stand still.
func lone(t *testing.T, b *broker.Broker) (*wire.Conn, *session.Conn) {
	t.Helper()
	c, client := polled(t, b)
	eventually(t, "it has a goroutine of its own", func() bool {
		for range netio.SoleBatches {
			c.Sync()
			if !netio.IsPolled(client) { // it returns after a short time, so look after every turn
				return true
			}
		}
		return false
	})
	return c, client
}

func TestEndOfASoleConnectionIsNoticed(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{Clock: clocktest.New()})
	for range 50 {
		c, _ := lone(t, b)
		c.Send(wire.Pub("last", "text"))
		c.Close()
	}
	eventually(t, "nobody is left", func() bool { return b.Connections() == 0 })
}

// One whose messages a service handles in its turn stays, also if the service hands the turn over.
func TestConnectionWithTurnsStaysInThePoller(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	handled := make(chan struct{})
	var s *broker.Service
	s, err := b.NewService(broker.ServiceOptions{Handle: func(*broker.Message) {
		contract.ServiceOf(s).Turn().Leave()
		handled <- struct{}{}
	}})
	if err != nil {
		t.Fatal(err)
	}
	contract.ServiceOf(s).RunInTurns()
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
	c, client := polled(t, b)
	for range 8 {
		c.Send(wire.Pub("svc", ""))
		<-handled
		if !netio.IsPolled(client) {
			t.Fatal("it has a goroutine of its own")
		}
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
