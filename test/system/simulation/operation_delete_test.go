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
	_, creating := w.admin.CreateStream(ctx, config) // it may exist even after an error
	l := w.newLedger(name)
	_, _ = w.admin.Publish(ctx, name, nil) // it may fail during faults
	d.sleep(poll, 5*time.Second)
	// No fault spares the only copy of this stream, so it must not be left behind.
	w.await("the deletion of "+name, func() error {
		if err := w.admin.DeleteStream(ctx, name); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		return nil
	})
	if creating != nil {
		return // the request may still be on its way
	}
	w.finally(name+" to stay deleted", l.unlessForfeited(func() error {
		_, err := w.admin.Stream(ctx, name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		return cmp.Or(err, errors.New("it is back"))
	}))
}
