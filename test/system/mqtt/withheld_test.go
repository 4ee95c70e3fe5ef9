//go:build integration

package mqtt

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// recovering is scripted, but unavailable for the payload "late" until it is repaired.
type recovering struct {
	scripted
	repaired *atomic.Bool
}

func (d recovering) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return d, nil
}

func (d recovering) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if string(m.Payload) == "late" && !d.repaired.Load() {
			return transform.ErrUnavailable
		}
	}
	return d.scripted.Transform(ctx, batch, answer)
}

func TestSubscriberPassesDroppedMessagesAndGetsFailedOnesLater(t *testing.T) {
	vnet.Test(t, testSubscriberPassesDroppedMessagesAndGetsFailedOnesLater)
}

func testSubscriberPassesDroppedMessagesAndGetsFailedOnesLater(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		config, addr := mqttConfig(t, "", "ack_wait: 1s, max_ack_pending: 2")
		s, driver := testcluster.Start(t, testcluster.Options{}).Reserve(), recovering{repaired: new(atomic.Bool)}
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Transform = append(s.Drivers.Transform, driver)
		s.Settings = testcluster.Settings{
			Standalone: true,
			Config:     config + "transforms: [ { name: out, driver: scripted, on: deliver, subjects: a } ]",
		}
		s.Start()
		pub, c := Open(t, addr, 4, Connect{}), Open(t, addr, 4, Connect{})
		c.Subscribe("a", qos)
		for _, payload := range []string{"drop", "reject", "drop", "late"} {
			pub.Publish(at(qos, "a", payload))
		}
		js, err := s.Connect().JetStream()
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "the failed message is delivered again", func() (again bool) {
			for info := range js.Consumers("$MQTT_msgs") {
				again = again || info.NumRedelivered > 0 && info.Delivered.Stream == 4 && info.NumAckPending == 1
			}
			return again
		})
		driver.repaired.Store(true)
		c.Receive("a", "[late]")
	}
}
