//go:build simulation

package simulation

import (
	"fmt"

	"github.com/nats-io/nats.go"
)

var _ = register(&features, feature{
	name: "rejects", share: 0.2, start: startRejects,
	covers: []string{"source plugins/transforms/rejects.go"},
	config: func(_ *world, c *configuration) {
		const entry = `{ name: strict-%[1]s, driver: strict, on: publish, subjects: "claims.%[1]s"
  rejects_to: "DEAD.%[1]s", rejects_payload: original }`
		for _, key := range keys {
			c.transforms = append(c.transforms, fmt.Sprintf(entry, key))
		}
	},
})

var _ = register(&scripts, script{name: "strict", handle: func(c call) error {
	c.answer.Reject("no claims")
	return nil
}})

// startRejects adds a stream for the copies of rejected messages, which no other receiver may get.
func startRejects(w *world, d dice) {
	_, err := w.connect(d).Conn().Subscribe("claims.*", func(m *nats.Msg) {
		w.violate(misdelivered, "a subscriber has got the rejected message %.40s", m.Data)
	})
	must(err)
	w.addCopyStream(d, "DEAD").startPlainPublishers(d, "claims")
}
