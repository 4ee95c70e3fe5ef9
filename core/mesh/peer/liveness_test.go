package peer

import (
	"bufio"
	"context"
	"math"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const (
	pingInterval = 10 * time.Second
	pingMax      = 2
)

// farSide is the other server of a route or gateway. It answers nothing by itself.
type farSide struct {
	t      *testing.T
	socket net.Conn
	conn   *Conn // the near side
	pings  atomic.Int32
	reason atomic.Value
}

func (f *farSide) Connect([]byte)  {}
func (f *farSide) Info([]byte)     { f.conn.Establish(Remote{ID: "far", Name: "far"}) }
func (f *farSide) Pong()           {}
func (f *farSide) Closed(r Reason) { f.reason.Store(r) }

type silent struct{}

func (silent) Noticef(string, ...any) {}
func (silent) Warnf(string, ...any)   {}
func (silent) Errorf(string, ...any)  {}
func (silent) Debugf(string, ...any)  {}
func (silent) Tracef(string, ...any)  {}
func (silent) Debug() bool            { return false }
func (silent) Trace() bool            { return false }

// onEachKind runs a test on a route and on a gateway, each in virtual time, before the handshake.
func onEachKind(t *testing.T, test func(*farSide)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(testsize.ForRace(0, 1))) // virtual timers crash the race detector
	for name, kind := range map[string]delivery.Kind{"route": delivery.KindRouter, "gateway": delivery.KindGateway} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(connect(t, kind)) })
		})
	}
}

func connect(t *testing.T, kind delivery.Kind) *farSide {
	timers := timing.New(clock.System())
	t.Cleanup(timers.Close)
	config := delivery.Config{Accounts: account.NewSet(), Clock: timers, Log: silent{}}
	host := NewHost(delivery.NewDispatcher(t.Context(), config, delivery.Limits{MaxPayload: 100}), silent{})
	t.Cleanup(host.Close)
	network := netio.NewNetwork(timers, silent{})
	t.Cleanup(network.Close)
	far, near := netio.Pipe(netip.AddrPort{})
	t.Cleanup(func() { far.Close() })
	socket, err := network.Adopt(near)
	if err != nil {
		t.Fatal(err)
	}
	f := &farSide{t: t, socket: far}
	f.conn = host.NewConn(socket, f, Config{Kind: kind, Solicited: true, Limits: Limits{
		MaxControlLine: 1000, MaxPayload: 100, MaxPending: 1e6, PingInterval: pingInterval, PingMax: pingMax,
	}})
	go f.conn.Serve()
	go func() {
		for lines := bufio.NewScanner(far); lines.Scan(); {
			if lines.Text() == "PING" {
				f.pings.Add(1)
			}
		}
	}()
	return f
}

// send writes a line, unless the near side has closed the connection.
func (f *farSide) send(line string) {
	_, _ = f.socket.Write([]byte(line + "\r\n"))
	synctest.Wait()
}

func (f *farSide) elapse(intervals int) {
	time.Sleep(time.Duration(intervals) * pingInterval)
	synctest.Wait()
}

// expectClosed checks the reason, which is nil for an open connection.
func (f *farSide) expectClosed(reason any) {
	f.t.Helper()
	if got := f.reason.Load(); got != reason {
		f.t.Fatalf("closed with %v, want %v", got, reason)
	}
}

func TestSilentServerIsStaleUnlessItsInputWaits(t *testing.T) {
	onEachKind(t, func(f *farSide) {
		f.send("INFO {}")
		f.conn.input.link.HeldUntil.Store(math.MaxInt64) // as during a wait for a transform
		f.elapse(10 * pingMax)
		f.expectClosed(nil)

		f.conn.input.link.HeldUntil.Store(time.Now().UnixNano())
		f.elapse(pingMax + 1)
		f.expectClosed(Stale)
	})
}

func TestServerThatStillPingsIsNotStale(t *testing.T) {
	onEachKind(t, func(f *farSide) {
		f.send("INFO {}")
		for range 10 * pingMax {
			f.elapse(1)
			f.send("PING")
		}
		f.expectClosed(nil)
	})
}

func TestPingsDoNotProlongAHandshake(t *testing.T) {
	onEachKind(t, func(f *farSide) {
		for range pingMax + 2 {
			f.elapse(1)
			f.send("PING")
		}
		f.expectClosed(Stale)
	})
}

func TestRoundTripWaitsForTheAnswerToItsOwnPing(t *testing.T) {
	onEachKind(t, func(f *farSide) {
		f.send("INFO {}")
		f.conn.Ping()
		var returned atomic.Bool
		go func() {
			f.conn.RoundTrip(context.Background())
			returned.Store(true)
		}()
		synctest.Wait()
		if got := f.pings.Load(); got != 2 {
			f.t.Fatalf("%d PINGs were sent, want 2", got)
		}
		f.send("PONG")
		if returned.Load() {
			f.t.Error("the answer to an earlier PING has ended the round trip")
		}
		f.send("PONG")
		if !returned.Load() {
			f.t.Error("the round trip goes on after its answer")
		}
	})
}
