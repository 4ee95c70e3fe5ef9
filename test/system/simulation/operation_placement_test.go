//go:build simulation

package simulation

import (
	"slices"
)

var _ = register(&operations,
	action{name: "scale", share: 0.75, applies: (*world).clustered, run: scale},
	action{name: "move store", share: 0.4, run: moveStore},
	action{name: "step down", share: 0.3, applies: (*world).clustered, run: stepDown},
)

func scale(w *world, d dice) {
	st := pick(d, w.streams...)
	config := *st.config.Load()
	unfit := func(n int) bool { return n == config.Replicas || n > len(w.servers) }
	config.Replicas = pick(d, slices.DeleteFunc([]int{1, 1, 1, 2, 3, 3, 3, 3, 5, 5}, unfit)...)
	defer w.operation("scale", "%s to %d", st.name, config.Replicas)()
	st.update(config)
}

func moveStore(w *world, d dice) {
	st := pick(d, w.streams...)
	if st.inMemory {
		return
	}
	config, target := *st.config.Load(), mainStore
	if config.Metadata[storeKey] == mainStore {
		target = otherStore
	}
	config.Metadata = map[string]string{storeKey: target}
	defer w.operation("move store", "%s to %s", st.name, target)()
	st.update(config)
}

func stepDown(w *world, d dice) {
	st := pick(d, w.streams...)
	defer w.operation("step down", "%s", st.name)()
	_ = w.request("STREAM.LEADER.STEPDOWN."+st.name, new(any)) // it may fail during faults
}
