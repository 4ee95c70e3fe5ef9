//go:build simulation

package simulation

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "sources", share: 0.25, start: startSources,
	covers: []string{"source plugins/jetstream/internal/mirror/worker.go"},
})

// startSources adds a mirror or a source, which must get each message of its origin once and in order.
func startSources(w *world, d dice) {
	origin := w.addStream(d, jetstream.StreamConfig{Name: "ORIGIN"})
	origin.startPublisher(d)
	origin.startReplays(d)
	from := &jetstream.StreamSource{Name: origin.name}
	st := w.addStream(d, pick(d,
		jetstream.StreamConfig{Name: "MIRROR", Mirror: from},
		jetstream.StreamConfig{Name: "SOURCED", Sources: []*jetstream.StreamSource{from}}))
	origin.copy = st
	w.activity("source") // for the whole run
	w.finally(st.name+" to equal its origin", st.unlessForfeited(func() error {
		owed := origin.owed()
		if origin.isForfeited() { // its sequences may have changed under the copy
			clear(owed)
		}
		// The origin has no gaps, so a faithful copy has the same sequences.
		err := st.read(w.admin, func(sequence uint64, m jetstream.Msg) {
			got := origin.verify(m.Subject(), m.Data())
			if want, ok := owed[sequence]; ok && got != want {
				w.violate(misdelivered, "%s has %s as %d, and its origin %s", st.name, got.ID, sequence, want.ID)
			}
			delete(owed, sequence)
		})
		if err == nil && len(owed) > 0 {
			return fmt.Errorf("it lacks %v", slices.Sorted(maps.Keys(owed)))
		}
		return err
	}))
}

var stoppedMirrorAdvice = regexp.MustCompile(`move the value of mirror into sources .*?opt_start_seq (\d+)`)

// resumeMirror follows doctor's advice for a mirror whose origin uses sequences again. Only a forfeited origin may.
func (w *world) resumeMirror(report string) {
	advice := stoppedMirrorAdvice.FindStringSubmatch(report)
	if advice == nil {
		return
	}
	start, err := strconv.ParseUint(advice[1], 10, 64)
	must(err)
	for _, origin := range w.streams {
		if origin.copy == nil || !origin.isForfeited() {
			continue
		}
		config := *origin.copy.config.Load()
		config.Mirror = nil
		config.Sources = []*jetstream.StreamSource{{Name: origin.name, OptStartSeq: start}}
		origin.copy.config.Store(&config)
		_, err := w.admin.UpdateStream(context.Background(), config) // after a failure, doctor repeats its advice
		w.logf("%s becomes a source of %s from %d on: %v", config.Name, origin.name, start, err)
	}
}
