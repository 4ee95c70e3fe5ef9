//go:build simulation

package simulation

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features,
	feature{name: "single replicas", share: 0.4},
	feature{name: "limits retention", share: 1, start: startLog},
	feature{name: "interest retention", share: 0.25, start: startInterest},
	feature{name: "work queue", share: 0.25, start: startWorkQueue},
	feature{name: "memory", share: 0.15, start: startMemory},
)

func startLog(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "LOG"})
	st.startPublisher(d)
	st.startReplays(d)
	if d.chance(0.5) {
		st.startConsumer(d, "reader")
	}
}

func startInterest(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "INTEREST", Retention: jetstream.InterestPolicy})
	st.startConsumer(d, "first")
	st.startConsumer(d, "second")
	st.startPublisher(d)
	w.finally(st.name+" to run empty", st.unlessForfeited(st.empty))
}

func startWorkQueue(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{
		Name: "QUEUE", Retention: jetstream.WorkQueuePolicy,
		MaxMsgs: pick[int64](d, 0, 20), Discard: jetstream.DiscardNew,
	})
	st.startPublisher(d)
	st.startConsumer(d, "workers")
	w.finally(st.name+" to run empty", st.unlessForfeited(st.empty))
}

func startMemory(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "MEMORY", Storage: jetstream.MemoryStorage})
	st.startPublisher(d)
	st.startReplays(d)
	st.startConsumer(d, "reader")
	for _, s := range w.servers {
		w.repeat("memory "+s.name, poll, 5*poll, func(dice) { w.watchMemory(s) })
	}
}

func (st *stream) empty() error {
	var info jetstream.StreamInfo
	if err := st.w.request("STREAM.INFO."+st.name, "", &info); err != nil || info.State.Msgs == 0 {
		return err
	}
	return fmt.Errorf("it has %d messages, from %d", info.State.Msgs, info.State.FirstSeq)
}
