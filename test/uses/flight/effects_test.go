//go:build integration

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
	slowFrom        int64 // so many messages take no time
	yields          bool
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
	for range batch.Messages {
		if w.yields && answer.Yield() {
			break
		}
		seen := w.messages.Add(1)
		if seen > w.slowFrom {
			time.Sleep(w.each)
		}
		answer.Keep()
	}
	return nil
}

// pass sends a burst through the driver, and fails the test unless the driver has seen each message once.
func (w *writer) pass(t *testing.T, hook string, burst int) {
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
	if seen := w.messages.Load(); seen != int64(burst) {
		t.Errorf("the driver has seen %d messages", seen)
	}
}

func TestBurstPassesASlowDriverWithEffectsInBatchesThatFitItsTimeout(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			const burst = 250 // takes 5 s
			w := &writer{each: 20 * time.Millisecond}
			w.pass(t, hook, burst)
			if calls := w.calls.Load(); calls > burst/2 {
				t.Errorf("the driver has had %d calls", calls)
			}
		})
	}
}

func TestDriverWithEffectsThatYieldsLosesNothingWhenItSuddenlySlowsDown(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			w := &writer{each: 50 * time.Millisecond, slowFrom: 100, yields: true}
			w.pass(t, hook, 200) // takes 5 s
		})
	}
}
