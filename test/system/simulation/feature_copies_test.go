//go:build simulation

package simulation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// In these features, a server publishes a stored message again, and promises to lose none.
var _ = register(&features,
	feature{
		name: "forwards", share: 0.2, start: startForwards,
		covers: []string{"source plugins/jetstream/internal/consumer/copy_inbox.go"},
	},
	feature{name: "schedules", share: 0.15, start: startSchedules},
)

// startForwards adds a consumer that must bring each message of its stream into another one, once.
func startForwards(w *world, d dice) {
	origin, target := w.addStream(d, jetstream.StreamConfig{Name: "OUTBOX"}), w.addCopyStream(d, "SENT")
	w.await("the forward", func() error {
		_, err := w.admin.CreateConsumer(context.Background(), origin.name, jetstream.ConsumerConfig{
			Durable: "forward", FilterSubject: "OUTBOX.*", AckWait: 2 * time.Second,
			Metadata: map[string]string{"trellis.forward": "SENT.*"},
		})
		return err
	})
	origin.startPublisher(d)
	w.finally(target.name+" to get the forwarded messages", origin.unlessForfeited(target.unlessForfeited(func() error {
		var owed []string
		for _, m := range origin.owed() {
			owed = append(owed, m.ID)
		}
		return target.hasOnce(owed, func(m jetstream.Msg) string {
			return origin.verify(strings.Replace(m.Subject(), target.name, origin.name, 1), m.Data()).ID
		})
	})))
}

// hasOnce checks that the stream has some messages, and that it has none twice. identify returns a message's ID, or ""
// for one that does not count.
func (st *stream) hasOnce(owed []string, identify func(jetstream.Msg) string) error {
	sequences := make(map[string]uint64)
	err := st.read(st.w.admin, func(sequence uint64, m jetstream.Msg) {
		id := identify(m)
		if first, repeated := sequences[id]; repeated && id != "" {
			st.w.violate(duplicated, "%s has %s as %d and as %d", st.name, id, first, sequence)
		}
		sequences[id] = sequence
	})
	for _, id := range owed {
		if err == nil && sequences[id] == 0 {
			return fmt.Errorf("it lacks %s", id)
		}
	}
	return err
}

// startSchedules adds a stream in which each acknowledged schedule must fire, once.
func startSchedules(w *world, d dice) {
	config := jetstream.StreamConfig{Name: "TIMED", Subjects: []string{"TIMED.>"}, AllowMsgSchedules: true}
	st, js := w.addFixedStream(config), w.connect(d)
	var mu sync.Mutex
	var owed []string
	schedule := func(d dice) error {
		m, due := st.newMessage(d), time.Now().Add(between(d, poll, 8*time.Second))
		_, err := js.PublishMsg(context.Background(), &nats.Msg{
			Subject: "TIMED.later." + m.ID, Data: m.payload(), Header: nats.Header{
				"Nats-Schedule":        {"@at " + due.UTC().Format(time.RFC3339Nano)},
				"Nats-Schedule-Target": {"TIMED." + m.Key},
			},
		})
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		owed = append(owed, m.ID)
		return nil
	}
	w.repeat("schedules", poll, time.Second, func(d dice) {
		_ = schedule(d) // it may fail during faults
	})
	w.finally("a new schedule", st.unlessForfeited(func() error { return schedule(d) }))
	w.finally("the schedules to fire", st.unlessForfeited(func() error {
		return st.hasOnce(owed, func(m jetstream.Msg) string {
			if strings.HasPrefix(m.Subject(), "TIMED.later.") {
				return ""
			}
			return st.verify(m.Subject(), m.Data()).ID
		})
	}))
}
