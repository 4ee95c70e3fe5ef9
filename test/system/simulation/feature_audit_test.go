//go:build simulation

package simulation

import (
	"bytes"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/transform"
)

var _ = register(&features,
	feature{
		name: "audit", share: 0.4, start: startAudit,
		covers: []string{
			"hook publish", "grant publish", "kind forWaitingService", "source plugins/transforms/publisher.go",
		},
		config: func(_ *world, c *configuration) {
			c.transforms = append(c.transforms,
				`{ name: audit, driver: audit, on: publish, subjects: "orders.*", grants { publish: "AUDIT.*" } }`)
		},
	},
	feature{
		name: "audit by split", share: 0.2, start: startNotedOrders,
		config: func(_ *world, c *configuration) {
			c.transforms = append(c.transforms, `{ name: noted, driver: split, on: publish, subjects: "NOTED.*" }`)
		},
	},
	// The queues for leaders, and the inboxes of streams, are so small that they fill up.
	feature{name: "small queues", share: 0.3, config: func(w *world, c *configuration) {
		c.jetStream = append(c.jetStream, "max_buffered_size: "+pick(w.dice("queue size"), "24KB", "24KB", "96KB"))
	}},
)

// This is ctx.publish("AUDIT." + key, msg.data).
var _ = register(&scripts, script{name: "audit", handle: func(c call) error {
	subject := bytes.Replace(c.Subject, []byte("orders"), []byte("AUDIT"), 1)
	c.answer.Publish(c.index, transform.Publication{Subject: subject, Payload: c.Payload})
	c.answer.Keep()
	return nil
}})

// startAudit adds a stream that stores a transform's note about each order.
func startAudit(w *world, d dice) { w.addCopyStream(d, "AUDIT").startPlainPublishers(d, "orders") }

// startNotedOrders adds a stream in which each stored order must have exactly one note, which is its second part. The
// publisher waits for acknowledgements, and repeats orders.
func startNotedOrders(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "NOTED"})
	st.parts = 2
	st.startPublisher(d)
	st.startReplays(d)
}
