//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&operations, action{name: "delete consumer", share: 0.3, run: createAndDeleteConsumer})

// expectConsumer checks in the end that a consumer exists, or that it does not. A cluster owes that even for a stream
// that has lost its memory.
func (st *stream) expectConsumer(name string, want bool) {
	w := st.w
	w.finally(fmt.Sprintf("the existence of %s/%s to be %v", st.name, name, want), func() error {
		remembered := w.clustered() && !w.lostMajority.Load()
		if st.isForfeited() && !remembered {
			return nil
		}
		var list struct{ Consumers []string }
		if err := w.request("CONSUMER.NAMES."+st.name, "", &list); err != nil {
			return err
		}
		if slices.Contains(list.Consumers, name) != want {
			return fmt.Errorf("the consumers are %q", list.Consumers)
		}
		return nil
	})
}

// createAndDeleteConsumer makes a consumer that must stay deleted.
func createAndDeleteConsumer(w *world, d dice) {
	ctx, st, name := context.Background(), pick(d, w.streams...), fmt.Sprint("brief", d.Uint32())
	if st.config.Load().Retention != jetstream.LimitsPolicy {
		return
	}
	defer w.operation("delete consumer", "%s/%s", st.name, name)()
	if _, err := w.admin.CreateConsumer(ctx, st.name, jetstream.ConsumerConfig{Durable: name}); err != nil {
		return
	}
	d.sleep(poll, 20*poll)
	err := w.admin.DeleteConsumer(ctx, st.name, name)
	if err == nil || errors.Is(err, jetstream.ErrConsumerNotFound) {
		st.expectConsumer(name, false)
	}
}
