//go:build simulation

package simulation

import "github.com/trellismq/trellis/sdk/transform"

var _ = register(&features, feature{
	name: "splits", share: 0.2, start: startSplits,
	covers: []string{"hook publish", "hook ingest"},
	config: func(w *world, c *configuration) {
		hook := pick(w.dice("hook of splits"), "publish", "publish", "ingest")
		c.transforms = append(c.transforms,
			`{ name: parts, driver: split, subjects: "PARTS.*", except: "$MQTT.>", on: `+hook+` }`)
	},
})

var _ = register(&scripts, script{name: "split", expansion: 2, handle: func(c call) error {
	second := append([]byte(`{"part":1,`), c.Payload[1:]...)
	c.answer.Replace(transform.Change{}.WithPayload(c.Payload), transform.Change{}.WithPayload(second))
	return nil
}})

// startSplits adds a stream that must store both parts of a plain publish together, or neither.
func startSplits(w *world, d dice) {
	st := w.addCopyStream(d, "PARTS")
	st.parts = 2
	st.startPlainPublishers(d, st.name)
}
