//go:build simulation

package simulation

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	databaseStore = "db"
	storeOutage   = "store outage"
)

var _ = register(&features,
	feature{name: "database", share: 0.4, start: startDatabase, config: func(_ *world, c *configuration) {
		c.stores = append(c.stores, databaseStore+" { driver: database }")
	}},
	// Without other faults, no plain publish may be lost, and nothing excuses the streams in other stores.
	feature{name: "only outages", share: 0.4, needs: []string{"database"}},
)

var _ = register(&faults, action{name: storeOutage, share: 1, applies: (*world).hasDatabase, run: restartDatabase})

func (w *world) hasDatabase() bool { return w.uses("database") }

// restartDatabase takes the database away for some seconds, so that its streams stop and their queues fill.
func restartDatabase(w *world, d dice) {
	if !w.database.restarting.CompareAndSwap(false, true) {
		return
	}
	defer w.database.restarting.Store(false)
	end := w.fault(storeOutage, "of the database")
	w.database.stop(d.chance(0.5))
	d.sleep(2*time.Second, 12*time.Second)
	w.database.start()
	end()
	d.sleep(5*poll, 8*time.Second)
}

func startDatabase(w *world, d dice) {
	st := w.addFixedStream(inDatabase(listening("SHARED")))
	st.startPublisher(d)
	st.startReplays(d)
	st.startConsumer(d, "reader")
}

func inDatabase(config jetstream.StreamConfig) jetstream.StreamConfig {
	config.Replicas = 1
	config.Metadata = map[string]string{storeKey: databaseStore}
	return config
}
