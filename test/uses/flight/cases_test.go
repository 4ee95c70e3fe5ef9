//go:build integration

package flight

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

func TestTransformThatHangsFailsABurstAfterThreeTimeouts(t *testing.T) {
	t.Parallel()
	c := cell{runtime: compiledIn, path: path{"publish", subscribers}, burst: 200, bad: hangs, timeout: time.Second / 5}
	v, _ := c.versions()
	s := start(t, c, v)
	next := s.soleReceiver()
	var messages []message
	for n := range c.burst {
		messages = append(messages, c.message(n, hangs))
	}
	publish, _ := s.connectPublisher()
	publish(append(messages, end)...)
	if received := s.untilEnd(next); len(received) > 0 {
		t.Errorf("got %q", received)
	}
	calls := 0
	for _, m := range messages {
		calls += s.service.callsFor(m.payload)
	}
	if calls > 4 { // the burst may take two reads
		t.Errorf("%d messages have each waited for the timeout", calls)
	}
}

func TestRemovingASlowIngestTransformDrainsTheStream(t *testing.T) {
	t.Parallel()
	c := cell{runtime: compiledIn, path: path{"ingest", stream}, burst: 2}
	v, _ := c.versions()
	s := start(t, c, v)
	next := s.soleReceiver()
	first := s.service.addGate()
	defer first.release()
	publish, leave := s.connectPublisher()
	publish(c.message(0, ""))
	natsgo.Await(t, "the first request", first.asked)
	publish(c.message(1, hangs), end)
	leave()
	v.hook = "consumer"
	s.apply(v)
	first.release()
	if received := s.untilEnd(next); len(received) != 2 {
		t.Errorf("got %q", received)
	}
}

func TestClientThatHasLeftGetsNoMessagesWhileItsInputWaits(t *testing.T) {
	t.Parallel()
	c := cell{runtime: compiledIn, path: path{"publish", subscribers}, burst: 1, publisher: closes}
	v, _ := c.versions()
	s := start(t, c, v)
	next := s.soleReceiver()
	first := s.service.addGate()
	defer first.release()
	publish, leave := s.connectPublisher()
	publish(c.message(0, ""), end)
	natsgo.Await(t, "the first request", first.asked)
	leave()
	awaitNoTicks(t, s.bystander("amy"))
	first.release()
	if received := s.untilEnd(next); len(received) != 1 {
		t.Errorf("got %q", received)
	}
}

func TestClientWithoutConnectLosesNoWaitingMessage(t *testing.T) {
	t.Parallel()
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, probe.Driver{})
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Drivers = &drivers
	s.Settings = testcluster.Settings{Standalone: true, Config: `transforms: [
		{ name: waits, driver: probe, on: publish, subjects: call.ask, timeout: "1m", grants { ask: "svc.>" } }]`}
	s.Start()
	nc := s.Connect()
	first := serve(t, 0, nc).addGate()
	defer first.release()
	calls := natsgo.Subscribe(t, nc, "call.ask")
	raw, err := net.Dial("tcp", s.Addr)
	must(t, err)
	_, err = raw.Write([]byte("SUB tick 1\r\nPUB call.ask 5\r\nsvc.0\r\n"))
	must(t, err)
	natsgo.Await(t, "the request", first.asked)
	must(t, raw.Close())
	awaitNoTicks(t, nc)
	first.release()
	natsgo.Expect(t, calls, "call.ask", "asked.0")
}

// awaitNoTicks sends to a client that has left, until the server has noticed that.
func awaitNoTicks(t *testing.T, nc *nats.Conn) {
	poll.Until(t, func() error {
		_, err := nc.Request("tick", nil, 10*time.Millisecond)
		if !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("it still subscribes: %v", err)
		}
		return nil
	})
}

func TestImportAndItsMaskChangeTogether(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := func(prefix string) string {
		return fmt.Sprintf(`jetstream { store_dir: %q }, accounts {
			A { users: [{ user: ann, password: pw }], exports: [{ stream: "call.>" }] }
			B { users: [{ user: bob, password: pw }], jetstream: enabled
				imports: [{ stream: { account: A, subject: "call.>" }, prefix: %s }] } }
			transforms: [
			{ name: waits, driver: probe, on: publish, subjects: call.ask, timeout: "1m", grants { ask: "svc.>" } }
			{ name: mask, driver: mask, on: ingest, subjects: "%[2]s.>" }]`, dir, prefix)
	}
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Drivers = new(testcluster.Drivers())
	s.Drivers.Transform = append(s.Drivers.Transform, probe.Driver{}, mask{})
	s.Settings = testcluster.Settings{Standalone: true, Config: config("v1")}
	s.Start()
	defer s.Stop()
	js, err := s.Connect(nats.UserInfo("bob", "pw")).JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "CALLS", Subjects: []string{"v1.>", "v2.>"}})
	must(t, err)
	stored, err := js.SubscribeSync("", nats.BindStream("CALLS"))
	must(t, err)
	first := serve(t, 0, s.Connect(nats.UserInfo("ann", "pw"))).addGate()
	defer first.release()
	socket := new(cork)
	nc := s.Connect(nats.UserInfo("ann", "pw"), nats.SetCustomDialer(socket))
	socket.join(t, func() {
		must(t, nc.Publish("call.ask", []byte("svc.0")))
		must(t, nc.Publish("call.plain", []byte("svc.1")))
		awaitWritten(t, nc)
	})
	natsgo.Await(t, "the request", first.asked)
	s.Settings.Config = config("v2")
	s.Reload()
	first.release()
	natsgo.Expect(t, stored, "v1.call.ask", "asked.0")
	natsgo.Expect(t, stored, "v1.call.plain", "masked.1")
	natsgo.Publish(t, nc, "call.plain", "svc.2")
	natsgo.Expect(t, stored, "v2.call.plain", "masked.2")
}
