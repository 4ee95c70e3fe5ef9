//go:build integration

package mesh

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const transportAccounts = `
accounts { SYS { users [{user: sys, password: x}] }, APP { users [{user: app, password: x}] } }
system_account: SYS
`

// transportEnd is a transport that counts what it receives, and expects frames that are numbered from 0.
type transportEnd struct {
	*transport.Transport
	frames, bytes, downs, disordered atomic.Int64
}

func openTransport(tb testing.TB, s *testcluster.Server, domain string) *transportEnd {
	tb.Helper()
	tr, err := transport.New(transport.Options{Broker: s.Node().Broker(), Account: "SYS", Name: s.Name, Domain: domain})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(tr.Close)
	e := &transportEnd{Transport: tr}
	tr.Listen(func(_ string, frame []byte) {
		if int64(binary.LittleEndian.Uint64(frame)) != e.frames.Load() || frame[len(frame)-1] != frame[0] {
			e.disordered.Add(1)
		}
		e.bytes.Add(int64(len(frame)))
		e.frames.Add(1)
	}, func(string) { e.downs.Add(1) })
	return e
}

func numbered(n, size int) []byte {
	frame := make([]byte, max(size, 9))
	binary.LittleEndian.PutUint64(frame, uint64(n))
	frame[len(frame)-1] = frame[0]
	return frame
}

func transportPair(tb testing.TB) (c *testcluster.Cluster, a, b *transportEnd) {
	tb.Helper()
	c = testcluster.Start(tb, testcluster.Options{Servers: 2, Config: transportAccounts})
	a, b = openTransport(tb, c.Servers[0], ""), openTransport(tb, c.Servers[1], "")
	await(tb, "the link", func() bool { return a.Up("n2") && b.Up("n1") })
	return c, a, b
}

func await(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	poll.Until(tb, func() error {
		if !holds() {
			return fmt.Errorf("gave up waiting for %s", what)
		}
		return nil
	})
}

func TestFramesOfAnySizeArriveInOrder(t *testing.T) {
	vnet.Test(t, testFramesOfAnySizeArriveInOrder)
}

func testFramesOfAnySizeArriveInOrder(t *testing.T) {
	_, a, b := transportPair(t)
	sizes, total := []int{9, 100, 200_000, 12 << 20, 9, 5000}, 0
	for i := range 3 * len(sizes) {
		total += sizes[i%len(sizes)]
		a.Send("n2", numbered(i, sizes[i%len(sizes)]))
	}
	await(t, "all frames", func() bool { return b.bytes.Load() == int64(total) })
	if b.disordered.Load() != 0 || a.downs.Load() != 0 {
		t.Errorf("%d frames out of order, %d resets", b.disordered.Load(), a.downs.Load())
	}
}

func TestStalledRouteGetsOneWindow(t *testing.T) { vnet.Test(t, testStalledRouteGetsOneWindow) }

func testStalledRouteGetsOneWindow(t *testing.T) {
	c, a, b := transportPair(t)
	link := c.Link(c.Servers[0], c.Servers[1])
	link.Stall()
	const frames = 64
	for i := range frames {
		a.Send("n2", numbered(i, 1<<20))
	}
	await(t, "the silence to be noticed", func() bool { return a.downs.Load() > 0 })
	if sent := c.Servers[0].Router().Totals().Sent.Bytes; sent < 4<<20 || sent > 9<<20 {
		t.Errorf("%d bytes were given to the route, want about 8 MiB", sent)
	}
	link.Heal()
	await(t, "the link to return", func() bool { return a.Up("n2") && b.Up("n1") && b.downs.Load() > 0 })
	if b.frames.Load() == frames || b.disordered.Load() != 0 {
		t.Errorf("%d frames arrived, %d of them after a gap", b.frames.Load(), b.disordered.Load())
	}
}

func TestLossIsReportedOnBothSides(t *testing.T) { vnet.Test(t, testLossIsReportedOnBothSides) }

func testLossIsReportedOnBothSides(t *testing.T) {
	c, a, b := transportPair(t)
	link := c.Link(c.Servers[0], c.Servers[1])
	link.Cut()
	await(t, "both sides to notice", func() bool { return !a.Up("n2") && !b.Up("n1") })
	reported := a.downs.Load()
	a.Send("n2", numbered(7, 0))
	link.Heal()
	await(t, "the link to return", func() bool { return a.Up("n2") && a.downs.Load() > reported })
	await(t, "the other side", func() bool { return b.Up("n1") })
	a.Send("n2", numbered(0, 0))
	await(t, "a new frame", func() bool { return b.frames.Load() == 1 })
	if b.disordered.Load() != 0 || b.downs.Load() == 0 {
		t.Errorf("%d stale frames, %d reports", b.disordered.Load(), b.downs.Load())
	}
}

func TestRestartedServerReplacesItsSession(t *testing.T) {
	vnet.Test(t, testRestartedServerReplacesItsSession)
}

func testRestartedServerReplacesItsSession(t *testing.T) {
	c, a, b := transportPair(t)
	b.Close()
	b = openTransport(t, c.Servers[1], "")
	await(t, "the new link", func() bool { return b.Up("n1") && a.Up("n2") })
	a.Send("n2", numbered(0, 0))
	await(t, "a frame", func() bool { return b.frames.Load() == 1 })
	if a.downs.Load() == 0 {
		t.Error("the restart was not reported")
	}
}

func TestTransportCalls(t *testing.T) { vnet.Test(t, testTransportCalls) }

func testTransportCalls(t *testing.T) {
	_, a, b := transportPair(t)
	entered := make(chan struct{})
	b.Handle("echo", func(_ context.Context, from string, q []byte) ([]byte, error) { return append(q, from...), nil })
	b.Handle("fail", func(context.Context, string, []byte) ([]byte, error) { return nil, errors.New("broken") })
	b.Handle("hang", func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
		entered <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	})
	request := bytes.Repeat([]byte("x"), 3<<20)
	for _, from := range []*transportEnd{a, b} {
		got, err := from.Call(t.Context(), "n2", "echo", slices.Clone(request))
		if err != nil || string(got) != string(request)+from.Name() {
			t.Errorf("echo from %s: %d bytes, %v", from.Name(), len(got), err)
		}
	}
	if _, err := a.Call(t.Context(), "n2", "fail", nil); err != transport.RemoteError("broken") {
		t.Errorf("failing handler: %v", err)
	}
	for _, to := range [][2]string{{"n2", "missing"}, {"n9", "echo"}} {
		if _, err := a.Call(t.Context(), to[0], to[1], nil); !errors.Is(err, transport.ErrNotSent) {
			t.Errorf("%v: %v", to, err)
		}
	}
	go func() {
		<-entered
		a.Lost("n2")
	}()
	if _, err := a.Call(t.Context(), "n2", "hang", nil); !errors.Is(err, transport.ErrLinkLost) {
		t.Errorf("lost link: %v", err)
	}
}

func TestOtherAccountsAndDomainsAreNotReached(t *testing.T) {
	vnet.Test(t, testOtherAccountsAndDomainsAreNotReached)
}

func testOtherAccountsAndDomainsAreNotReached(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Servers: 3, Config: transportAccounts})
	app, sys := c.Servers[0].Connect(nats.UserInfo("app", "x")), c.Servers[0].Connect(nats.UserInfo("sys", "x"))
	seen, _ := app.SubscribeSync(">")
	hellos, _ := sys.SubscribeSync("$TRL.*.hello")
	if err := errors.Join(app.Flush(), sys.Flush()); err != nil {
		t.Fatal(err)
	}
	a := openTransport(t, c.Servers[0], "")
	hello, err := hellos.NextMsg(testcluster.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if err := app.Flush(); err != nil {
		t.Fatal(err)
	}
	if n, _, _ := seen.Pending(); n != 0 {
		t.Errorf("an ordinary account saw %d packets", n)
	}
	// The same hello, under another name, gets an answer only in the system account.
	for i, nc := range []*nats.Conn{app, sys} {
		answers, _ := sys.SubscribeSync(fmt.Sprintf("%s%016x", hello.Subject[:len(hello.Subject)-len("hello")], i+1))
		_ = sys.Flush()
		_ = nc.Publish(hello.Subject, append(binary.LittleEndian.AppendUint64([]byte{1}, uint64(i+1)), "n9"...))
		wait := []time.Duration{200 * time.Millisecond, testcluster.Patience}[i]
		if _, err := answers.NextMsg(wait); (err == nil) != (nc == sys) {
			t.Errorf("hello of client %d: %v", i, err)
		}
	}
	other, b := openTransport(t, c.Servers[2], "other"), openTransport(t, c.Servers[1], "")
	await(t, "the link", func() bool { return a.Up("n2") && b.Up("n1") })
	if !slices.Equal(a.Peers(), []string{"n2"}) || len(other.Peers()) != 0 {
		t.Errorf("peers are %v, and in the other domain %v", a.Peers(), other.Peers())
	}
}

func BenchmarkSend(b *testing.B) {
	for _, size := range []int{128, 256 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			_, from, to := transportPair(b)
			frame := numbered(0, size)
			b.SetBytes(int64(size))
			b.ResetTimer()
			for i := range b.N {
				from.Send("n2", frame)
				for int64(i*size)-to.bytes.Load() > 4<<20 {
					time.Sleep(50 * time.Microsecond)
				}
			}
			await(b, "all frames", func() bool { return to.frames.Load() == int64(b.N) })
		})
	}
}

func BenchmarkCall(b *testing.B) {
	_, from, to := transportPair(b)
	to.Handle("echo", func(_ context.Context, _ string, q []byte) ([]byte, error) { return q, nil })
	for b.Loop() {
		if _, err := from.Call(b.Context(), "n2", "echo", nil); err != nil {
			b.Fatal(err)
		}
	}
}
