package hostservice

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/plugin/jsclient"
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
