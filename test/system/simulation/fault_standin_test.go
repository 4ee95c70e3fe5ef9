//go:build simulation

package simulation

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults, action{name: "stop if healthy", share: 0.2, applies: (*world).clustered, run: stopIfHealthy})

// stopIfHealthy takes /healthz at its word, like a rolling upgrade: when all servers pass it, any one may stop.
func stopIfHealthy(w *world, d dice) {
	if !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	defer w.alone()()
	w.await("all servers to be healthy", w.healthy)
	s, st := pick(d, w.servers...), pick(d, w.streams...)
	config, before := st.config.Load(), w.copies.of(st)
	if !st.keepsAll || len(before.servers) < 3 || w.copies.isDamaged() {
		return
	}
	defer w.fault("stop if healthy", "%s", s)()
	s.kill(faulty.LoseNothing())
	defer s.release()
	m := st.newMessage(d)
	err := retry(time.Minute, func() error {
		if st.isForfeited() || st.config.Load() != config {
			return nil
		}
		return st.publish(w.admin, m)
	})
	if err != nil {
		w.violate(falseHealth, "all servers were healthy, but %s does not serve without %s: %v", st.name, s, err)
	}
}
