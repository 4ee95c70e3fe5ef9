package hostservice

import (
	"context"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestAHeartbeatCompletesACopyOnlyIfNoKeyIsPending(t *testing.T) {
	t.Parallel()
	heartbeat := []byte("NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: 2\r\n\r\n")
	for pending, complete := range map[int]bool{0: true, 3: false} {
		f := &feed{watcher: &watcher{stream: "KV_B"}, config: &api.ConsumerConfig{Name: "C"}}
		f.received = 2
		f.initial = 5
		f.client.Transport = func(jsclient.Operation, string, []byte) ([]byte, error) {
			return fmt.Appendf(nil, `{"config":{},"delivered":{"consumer_seq":2},"num_pending":%d}`, pending), nil
		}
		err := f.apply(&broker.Message{Payload: heartbeat, HeaderSize: len(heartbeat)})
		if err != nil || (f.received >= f.initial) != complete {
			t.Errorf("with %d pending, the copy waits for %d deliveries: %v", pending, f.initial, err)
		}
	}
}

func TestAFeedThatFallsBehindHoldsAWholeFlowControlWindow(t *testing.T) {
	t.Parallel()
	const window, inbox, ack = 32 << 20, "_INBOX.feed", "$JS.ACK.KV_B.C.1.1.1.1700000000000000000.0"
	for _, valueSize := range []int{100, 1000, 500_000} {
		b := brokertest.Start(t, broker.Options{})
		f := &feed{watcher: &watcher{set: new(bucketSet)}, messages: make(chan *broker.Message)} // which is never read
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		service, err := b.NewService(f.serviceOptions(ctx))
		if err != nil {
			t.Fatal(err)
		}
		consumer, err := b.NewService(broker.ServiceOptions{Name: "consumer"})
		if err != nil {
			t.Fatal(err)
		}
		err = service.Subscribe("$G", inbox, "")
		value := make([]byte, valueSize)
		for sent := 0; sent <= window && err == nil; sent += len(inbox) + len(ack) + valueSize {
			err = consumer.Publish("$G", inbox, ack, nil, value)
		}
		if lost := service.Refused(); err != nil || lost > 0 {
			t.Errorf("%d values of %d bytes are lost: %v", lost, valueSize, err)
		}
	}
}
