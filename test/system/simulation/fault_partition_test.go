//go:build simulation

package simulation

import (
	"slices"
	"time"
)

var _ = register(&faults, action{name: "partition", share: 0.5, applies: (*world).clustered, run: partition})

// partition separates a minority from the other servers, or from one of them. The links close or fall silent.
func partition(w *world, d dice) {
	first := w.atMoment(d, func(*server) {})
	others := shuffled(d, w.without(first))
	size := d.IntN(len(others) / 2)
	near, far := append([]*server{first}, others[:size]...), others[size:]
	if d.chance(0.25) {
		far = far[:1]
	}
	silent := d.chance(0.5)
	defer w.fault("partition", "%s from %s, silent: %t", near, far, silent)()
	for _, a := range near {
		for _, b := range far {
			link := w.network.Link(a.name, b.name)
			defer link.Heal()
			if silent {
				link.Stall()
			} else {
				link.Cut()
			}
		}
	}
	d.sleep(3*poll, 12*time.Second)
}

func (w *world) without(s *server) []*server {
	return slices.DeleteFunc(slices.Clone(w.servers), func(other *server) bool { return other == s })
}
