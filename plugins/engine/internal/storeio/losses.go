package storeio

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// Loss describes the messages that a stream has lost to damage in its store.
type Loss struct {
	Ranges []storage.Range // unreadable sequences, sorted and not adjacent
	Bytes  uint64          // size of a truncated end of the log, whose sequences are unknown
	Reason string          // of the latest finding
}

// Losses accumulates findings of damage. The zero value is empty. It is safe for concurrent use.
type Losses struct {
	mu   sync.Mutex
	loss Loss
}

// Loss returns a copy of the findings.
func (l *Losses) Loss() Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Loss{slices.Clone(l.loss.Ranges), l.loss.Bytes, l.loss.Reason}
}

// Clear forgets the findings, after a repair. Damage that remains is found again when it is read.
func (l *Losses) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss = Loss{}
}

// ObserveLog records the damage that the store reports for the message log. It returns true if the log was truncated
// within its acknowledged messages.
func (l *Losses) ObserveLog(messages *storage.LogState) (truncated bool) {
	for _, r := range messages.Damage {
		l.add(r, "found by the store")
	}
	cut := messages.Cut
	if cut == nil || !cut.Acknowledged {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss.Bytes = cut.Bytes
	l.loss.Reason = fmt.Sprintf("the store was truncated: messages after %d may be lost", cut.After)
	return true
}

// observeRead records the error of a read if it reports damaged messages.
func (l *Losses) observeRead(logID storage.LogID, err error) {
	var damage *storage.DamageError
	if _, log := layout.SplitLogID(logID); log == layout.Messages && errors.As(err, &damage) && damage.Range.First > 0 {
		l.add(damage.Range, damage.Why)
	}
}

// add merges a range with those that it overlaps or touches.
func (l *Losses) add(r storage.Range, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.loss.Ranges
	from := sort.Search(len(all), func(i int) bool { return all[i].Last >= r.First-1 })
	to := from
	for ; to < len(all) && all[to].First-1 <= r.Last; to++ {
		r = storage.Range{First: min(r.First, all[to].First), Last: max(r.Last, all[to].Last)}
	}
	l.loss.Ranges = slices.Replace(all, from, to, r)
	l.loss.Reason = fmt.Sprintf("messages %d to %d are damaged: %s", r.First, r.Last, why)
}
