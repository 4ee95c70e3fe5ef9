//go:build integration

package mqtt

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestSessionsAndRetainedMessagesNeedNoObjectStore(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	store := fmt.Sprintf(`storage { main { driver: tiered, keep_local: 1, object_size: 1KB, scrub: 0
		local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", %s } } }`,
		t.TempDir(), s3test.Settings(fake.URL))
	b := &broker{storeDir: t.TempDir()}
	run := func() {
		b.Server = server.Start(t, server.Options{Config: b.config("", store)})
		b.addr = Addr(b.Server)
	}
	run()
	publisher := b.open(t, 4)
	for _, id := range []string{"first", "second", "offline"} {
		c := Open(t, b.addr, 4, Connect{ID: id, Resume: true})
		c.Subscribe("queue/"+id, 1)
		c.Disconnect()
		publisher.Publish(Packet{Topic: "state/" + id, Payload: id, QoS: 1, Retain: true})
	}
	payload := func(n int) string { return fmt.Sprint(n, strings.Repeat(" ", 1000)) }
	for n := range 10 {
		publisher.Publish(Packet{Topic: "queue/offline", Payload: payload(n), QoS: 1})
	}
	poll.Until(t, func() error {
		for _, data := range fake.Objects() {
			if bytes.Contains(data, []byte("queue.offline")) && len(fake.Objects()) > 8 {
				return nil
			}
		}
		return errors.New("the queued messages are not uploaded")
	})
	b.Kill()

	fake.Fail(s3test.Throttle)
	run()
	first := Dial(t, b.addr, 4)
	if ack := first.Connect(Connect{ID: "first", Resume: true}); ack.Code != 0 || !ack.Present {
		t.Fatalf("CONNACK %+v", ack)
	}
	first.Subscribe("state/first", 0)
	first.Receive("state/first", "first")
	fake.Fail(nil)
	offline := Open(t, b.addr, 4, Connect{ID: "offline", Resume: true})
	for n := range 10 {
		offline.Acknowledge(offline.Receive("queue/offline", payload(n)))
	}
}
