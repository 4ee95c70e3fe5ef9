package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// Loss is what damage to its store has taken from a stream.
type Loss struct {
	Ranges []storage.Range // of messages that cannot be read, in order and apart from each other
	Bytes  uint64          // of an end that was cut off, as far as known; nobody knows its sequences
	Reason string          // of the latest finding; empty if nothing is lost
}

// losses gathers the findings of those who read.
type losses struct {
	mu    sync.Mutex
	found Loss
}

// Lost tells what was found lost since the engine was opened. It does not ask the store.
func (s *Stream) Lost() Loss {
	l := &s.store.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	return Loss{slices.Clone(l.found.Ranges), l.found.Bytes, l.found.Reason}
}

// noteLosses takes what the store knows to be wrong with the messages.
func (s *Stream) noteLosses(messages *storage.LogState) {
	l := &s.store.losses
	for _, r := range messages.Damage {
		l.add(r, "found by the store")
	}
	cut := messages.Cut
	if cut == nil || !cut.Acknowledged {
		return
	}
	s.engine.log.Error("Messages may be lost: the store was cut off", "account", s.name.Account, "stream", s.name.Stream, "after", cut.After)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found.Bytes, l.found.Reason = cut.Bytes, fmt.Sprintf("the store was cut off: messages that followed %d may be lost", cut.After)
}

// met takes the error of a read, if it tells of damaged messages.
func (l *losses) met(log storage.LogID, err error) {
	var damage *storage.DamageError
	if log[len(log)-1] == messagesLog && errors.As(err, &damage) && damage.Range.First > 0 {
		l.add(damage.Range, damage.Why)
	}
}

// add joins a range with those that it touches.
func (l *losses) add(r storage.Range, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.found.Ranges
	from := sort.Search(len(all), func(i int) bool { return all[i].Last >= r.First-1 })
	to := from
	for ; to < len(all) && all[to].First-1 <= r.Last; to++ {
		r = storage.Range{First: min(r.First, all[to].First), Last: max(r.Last, all[to].Last)}
	}
	l.found.Ranges = slices.Replace(all, from, to, r)
	l.found.Reason = fmt.Sprintf("messages %d to %d are damaged: %s", r.First, r.Last, why)
}
