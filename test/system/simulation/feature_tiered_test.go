//go:build simulation

package simulation

var _ = register(&features, feature{name: "tiered", share: 0.4})

func (w *world) tiered() bool { return w.uses("tiered") }

func tieredStore(local string) string {
	return `{ driver: tiered, keep_local: 2KB, object_size: 4KB, local ` + local + `, objects { driver: simulated } }`
}
