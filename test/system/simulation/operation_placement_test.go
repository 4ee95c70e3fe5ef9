//go:build simulation

package simulation

import (
	"slices"
	"time"
)

var _ = register(&operations,
	action{name: "scale", share: 0.75, applies: (*world).clustered, run: scale},
	action{name: "move store", share: 0.55, applies: hasFastDisks, run: moveStore},
	action{name: "replace peer", share: 0.6, applies: hasSpareServers, run: replacePeer},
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

// hasFastDisks is needed because a move ends with writes under the stream's mutex, which must take no virtual time.
func hasFastDisks(w *world) bool { return !w.uses("slow disks") }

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
	_ = w.request("STREAM.LEADER.STEPDOWN."+st.name, "", new(any)) // it may fail during faults
}

func hasSpareServers(w *world) bool { return len(w.servers) > 3 }

func replacePeer(w *world, d dice) {
	st := pick(d, w.streams...)
	servers := w.copies.of(st).servers
	if len(servers) != 3 {
		return
	}
	peer := pick(d, servers...)
	defer w.operation("replace peer", "%s of %s", peer, st.name)()
	w.copies.place(st, placement{redundant: true})
	if w.request("STREAM.PEER.REMOVE."+st.name, `{"peer": "`+peer+`"}`, new(any)) != nil {
		return // it may still take effect, so the servers stay unknown
	}
	time.Sleep(time.Second)
	w.await(st.name+" to settle", st.unlessForfeited(st.settled))
}
