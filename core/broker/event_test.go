package broker_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

func everything(broker.EventKind, string) bool { return true }

// next is what happens next.
func next(t *testing.T, w *broker.Watch) broker.Event {
	t.Helper()
	return natsgo.Await(t, "an event", w.Events())
}

// A connection that comes and goes is seen to do so, in order, and with what it was.
func TestEvents(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	w := b.Watch(broker.WatchOptions{Wants: everything})
	defer w.Close()
	c := wire.Ready(t, b.Addr().String(), `"name":"app"`)
	c.Send("SUB a 1\r\n", wire.Pub("a", "four"))
	c.Expect(wire.Msg("a", "1", "four"))
	c.Close()
	var kinds []broker.EventKind
	for range 4 {
		e := next(t, w)
		kinds = append(kinds, e.Kind)
		switch about := e.Connection; {
		case e.Account != "$G":
			t.Errorf("%+v is not about the default account", e)
		case e.Kind == broker.Population:
		case about.Name != "app":
			t.Errorf("event of kind %d about %+v", e.Kind, about)
		case e.Kind == broker.Disconnected && (about.Reason != broker.ClientClosed || about.In.Bytes != 4 || about.Out.Messages != 1):
			t.Errorf("at its end the connection was %+v", about)
		case e.Kind == broker.Connected && !about.IsOpen():
			t.Errorf("when let in the connection was %+v", about)
		}
	}
	want := []broker.EventKind{broker.Population, broker.Connected, broker.Population, broker.Disconnected}
	if !slices.Equal(kinds, want) {
		t.Errorf("kinds %v, want %v", kinds, want)
	}
	if n := b.Connections(); n != 0 {
		t.Errorf("%d connections are left after the event of the last one's end", n)
	}
}

// A watch that nobody reads holds no connection up; what it misses is counted.
func TestEventsThatNobodyReads(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	w := b.Watch(broker.WatchOptions{Wants: func(k broker.EventKind, _ string) bool { return k == broker.Connected }, Pending: 3})
	for i := range 10 {
		wire.Ready(t, b.Addr().String(), fmt.Sprintf(`"name":"%d"`, i))
	}
	if n := w.Dropped(); n != 7 {
		t.Errorf("%d events were dropped, want 7", n)
	}
	for i := range 3 {
		if e := next(t, w); e.Connection.Name != fmt.Sprint(i) {
			t.Errorf("event %d is about %q", i, e.Connection.Name)
		}
	}
	w.Close()
	wire.Ready(t, b.Addr().String())
	select {
	case e := <-w.Events():
		t.Errorf("after the end of the watch: %+v", e)
	default:
	}
}

// Subscribers counts what a message would reach, or what a pattern holds.
func TestSubscribers(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	c := wire.Ready(t, b.Addr().String())
	c.Send("SUB foo.bar 1\r\nSUB foo.* 2\r\nSUB foo.bar q1 3\r\nSUB foo.bar q1 4\r\nSUB foo.baz q2 5\r\nSUB other 6\r\n")
	c.Sync()
	for _, test := range []struct {
		subject, queue string
		want           int
	}{
		{"foo.bar", "", 4}, {"foo.bar", "q1", 2}, {"foo.bar", "q2", 0}, {"foo.*", "", 5}, {"foo.*", "q2", 1}, {">", "", 6}, {"none", "", 0},
	} {
		if got := b.Subscribers("$G", test.subject, test.queue); got != test.want {
			t.Errorf("%q in group %q: %d, want %d", test.subject, test.queue, got, test.want)
		}
	}
	if got := b.Subscribers("nobody", ">", ""); got != 0 {
		t.Errorf("an account that is not there has %d", got)
	}
}
