//go:build simulation

package simulation

import (
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{name: "limits", share: 0.2, start: startLimits})

// startLimits adds a stream that must keep exactly its latest messages, in all or of each subject.
func startLimits(w *world, d dice) {
	const limit = 10
	config := jetstream.StreamConfig{Name: "LATEST", MaxMsgs: limit}
	group := func(message) string { return "" }
	if d.chance(0.5) {
		config = jetstream.StreamConfig{Name: "LATEST", MaxMsgsPerSubject: limit}
		group = func(m message) string { return m.Key }
	}
	st := w.addStream(d, config)
	st.startPublisher(d)
	w.finally("the latest messages", st.unlessForfeited(func() error {
		var got, want []uint64
		err := st.read(w.admin, func(sequence uint64, m jetstream.Msg) {
			st.received(sequence, m.Subject(), m.Data())
			got = append(got, sequence)
		})
		owed, kept := st.owed(), make(map[string]int)
		for _, sequence := range slices.Backward(slices.Sorted(maps.Keys(owed))) {
			kept[group(owed[sequence])]++
			if kept[group(owed[sequence])] <= limit {
				want = slices.Insert(want, 0, sequence)
			}
		}
		if err == nil && !slices.Equal(got, want) {
			w.violate(lost, "%s has %v, not %v", st.name, got, want)
		}
		return err
	}))
}
