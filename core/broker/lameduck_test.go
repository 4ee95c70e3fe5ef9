package broker_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestLeave(t *testing.T) {
	t.Parallel()
	log, manual := new(notebook), clocktest.New()
	b := brokertest.Start(t, broker.Options{Logger: log, Clock: manual})
	b.SetConnectURLs([]string{"10.0.0.1:4222"}, []string{"10.0.0.2:4222"})
	const many = 40
	var conns []*wire.Conn
	for range many {
		c := wire.Open(t, b.Addr().String())
		c.Send(wire.Login(`"protocol":1`))
		c.Sync()
		c.ExpectInfo()
		conns = append(conns, c)
	}
	old, address := wire.Ready(t, b.Addr().String()), b.Addr().String()

	pace := broker.LameDuck{Grace: 300 * time.Millisecond, Duration: 600 * time.Millisecond}
	begun := manual.Now()
	left := make(chan struct{})
	go func() {
		defer close(left)
		b.Leave(context.Background(), pace)
	}()
	for i, c := range conns {
		info := c.ExpectInfo()
		if info["ldm"] != true || info["server_id"] != b.ID() || info["max_payload"] == nil {
			t.Fatalf("client %d got %v", i, info)
		}
		expectURLs(t, info, "10.0.0.2:4222")
	}
	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: %v", err)
	}
	old.Sync() // served on, and not told: it does not understand
	conns[0].Send("SUB a 1\r\n", wire.Pub("a", "x"))
	conns[0].Expect(wire.Msg("a", "1", "x"))

	var mu sync.Mutex
	var order []int
	var first time.Time
	var closing sync.WaitGroup
	for i, c := range conns {
		closing.Go(func() {
			if err := c.AwaitEnd(); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			if order = append(order, i); len(order) == 1 {
				first = manual.Now()
			}
		})
	}
	eventually(t, "all clients are closed", func() bool {
		manual.Advance(20 * time.Millisecond)
		return b.Connections() == 0
	})
	closing.Wait()
	<-left
	if waited := first.Sub(begun); waited < pace.Grace {
		t.Errorf("the first client was closed after %v", waited)
	}
	if slices.IsSorted(order) {
		t.Error("the clients were closed in the order they came")
	}
	if !log.has("Entering lame duck mode, stop accepting new clients") || !log.has("Closing existing clients") {
		t.Errorf("logged %q", log.lines)
	}
}

func TestLeaveEndsEarly(t *testing.T) {
	t.Parallel()
	long := broker.LameDuck{Grace: time.Hour, Duration: 2 * time.Hour}
	brokertest.Start(t, broker.Options{}).Leave(context.Background(), long) // no client

	b := brokertest.Start(t, broker.Options{})
	c := wire.Ready(t, b.Addr().String())
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	b.Leave(ctx, long)
	c.Sync() // it is for the caller to close it
	left := make(chan struct{})
	go func() {
		defer close(left)
		b.Leave(context.Background(), long)
	}()
	b.Shutdown()
	<-left
	c.ExpectClosed()
}
