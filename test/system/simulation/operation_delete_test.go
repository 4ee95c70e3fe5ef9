//go:build simulation

package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&operations, action{name: "create, delete", share: 0.3, run: createAndDelete})

// createAndDelete makes a stream that must stay deleted.
func createAndDelete(w *world, d dice) {
	ctx, name := context.Background(), fmt.Sprint("BRIEF", d.Uint32())
	defer w.operation("create, delete", "%s", name)()
	config := jetstream.StreamConfig{Name: name, Replicas: w.replicas(d), Metadata: w.anyStore(d)}
	if _, err := w.admin.CreateStream(ctx, config); err != nil {
		return
	}
	l := w.newLedger(name)
	_, _ = w.admin.Publish(ctx, name, nil) // it may fail during faults
	d.sleep(poll, 5*time.Second)
	if w.admin.DeleteStream(ctx, name) != nil {
		return
	}
	w.finally(name+" to stay deleted", l.unlessForfeited(func() error {
		_, err := w.admin.Stream(ctx, name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		return cmp.Or(err, errors.New("it is back"))
	}))
}
