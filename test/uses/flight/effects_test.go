package flight

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// writer stands for a driver that writes each message to a database of its own.
type writer struct {
	each            time.Duration
	calls, messages atomic.Int64
}

func (*writer) Describe() transform.Description {
	return transform.Description{
		Name: "writer", Options: option.NewTable(), Hooks: transform.OnPublish | transform.OnDeliver,
		Reads: transform.Payload, Effects: true, Capabilities: transform.Waits,
	}
}

func (w *writer) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return w, nil
}

func (*writer) Close(context.Context) error { return nil }

func (w *writer) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	w.calls.Add(1)
	w.messages.Add(int64(len(batch.Messages)))
	time.Sleep(time.Duration(len(batch.Messages)) * w.each)
	for range batch.Messages {
		answer.Keep()
	}
	return nil
}

func TestBurstPassesASlowDriverWithEffectsInBatchesThatFitItsTimeout(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			const burst = 250 // takes 5 s
			w := &writer{each: 20 * time.Millisecond}
			s := testcluster.Start(t, testcluster.Options{}).Reserve()
			s.Drivers = new(testcluster.Drivers())
			s.Drivers.Transform = append(s.Drivers.Transform, w)
			s.Settings.Standalone = true
			s.Settings.Config = `transforms: [{ name: w, driver: writer, subjects: a, timeout: 4s, on: ` + hook + ` }]`
			s.Start()
			sub, publisher := natsgo.Subscribe(t, s.Connect(), "a"), s.Connect()
			for n := range burst {
				must(t, publisher.Publish("a", fmt.Append(nil, n)))
			}
			for n := range burst {
				natsgo.Expect(t, sub, "a", fmt.Sprint(n))
			}
			if calls, messages := w.calls.Load(), w.messages.Load(); messages != burst || calls > burst/2 {
				t.Errorf("the driver has seen %d messages in %d calls", messages, calls)
			}
		})
	}
}
