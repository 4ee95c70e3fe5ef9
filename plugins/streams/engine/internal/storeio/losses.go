package storeio

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/sdk/storage"
)

// Loss describes the messages that a stream has lost.
type Loss struct {
	Ranges []storage.Range // sorted and not adjacent
	Bytes  uint64          // size of a truncated end of the log, whose sequences are unknown
	Reason string          // of the latest finding
}

// Losses tracks the messages that cannot be read, until they are read again or are gone. It alone decides which of
// them are lost. The zero value is empty. It is safe for concurrent use.
type Losses struct {
	// OnFailure, if set, gets the error of each read that finds a new loss, or makes the first messages unavailable.
	OnFailure func(error)

	any        atomic.Bool   // some set below is not empty
	recoveries atomic.Uint64 // see Recoveries

	mu          sync.Mutex
	damaged     seqset.Set // every copy was read and is damaged
	damageWhy   string
	declared    seqset.Set // by an operator
	unavailable seqset.Set
	outage      error // of the latest read that found messages unavailable
	cut         *storage.Cut
}

// maxUnavailableRanges bounds what an outage with many random reads leaves to be checked.
const maxUnavailableRanges = 64

// Loss returns the lost messages.
func (l *Losses) Loss() (loss Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lost := slices.Clone(l.damaged)
	lost.Add(l.declared...)
	loss.Ranges = lost
	switch {
	case l.cut != nil:
		loss.Bytes = l.cut.Bytes
		loss.Reason = fmt.Sprintf("the store was truncated: messages after %d may be lost", l.cut.After)
	case len(l.damaged) > 0:
		loss.Reason = fmt.Sprintf("%s are damaged: %s", Describe(l.damaged), l.damageWhy)
	case len(l.declared) > 0:
		loss.Reason = Describe(l.declared) + " were declared lost"
	}
	return loss
}

// Describe names the messages of a set that is not empty.
func Describe(set seqset.Set) string {
	text := fmt.Sprintf("messages %d to %d", set[0].First, set[0].Last)
	if len(set) > 1 {
		text += fmt.Sprintf(" and %d more", set[1:].Count())
	}
	return text
}

// Unavailable returns the unavailable messages, and the latest error about them.
func (l *Losses) Unavailable() (seqset.Set, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.unavailable), l.outage
}

// Declared returns the messages that an operator has declared lost.
func (l *Losses) Declared() seqset.Set {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.declared)
}

// Any reports whether some message is lost or unavailable.
func (l *Losses) Any() bool { return l.any.Load() }

// Recoveries counts how often lost or unavailable messages were forgotten.
func (l *Losses) Recoveries() uint64 { return l.recoveries.Load() }

// Declare records an operator's word that messages are lost.
func (l *Losses) Declare(ranges ...storage.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range ranges {
		l.declared.Add(r)
		l.unavailable.Remove(r)
	}
	l.updateLocked()
}

// Forget drops what is known of messages that were read, or are gone.
func (l *Losses) Forget(r storage.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, set := range [...]*seqset.Set{&l.damaged, &l.declared, &l.unavailable} {
		if set.Overlaps(r) {
			set.Remove(r)
			l.recoveries.Add(1)
		}
	}
	l.updateLocked()
}

func (l *Losses) updateLocked() {
	if len(l.unavailable) == 0 {
		l.outage = nil
	}
	l.any.Store(len(l.damaged)+len(l.declared)+len(l.unavailable) > 0)
}

// ObserveLog records whether the message log was truncated within its acknowledged messages, and reports that.
func (l *Losses) ObserveLog(messages *storage.LogState) (truncated bool) {
	if messages.Cut == nil || !messages.Cut.Acknowledged {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = messages.Cut
	return true
}

// ForgetCut undoes ObserveLog, after the messages were replaced.
func (l *Losses) ForgetCut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = nil
}

// Failure is a read of messages that has failed.
type Failure struct {
	Range storage.Range
	Err   error
	// Exact means that no message in Range can be read. Otherwise the store has not said which one is at fault.
	Exact bool
	// EveryCopy means that Err is about all copies of the messages.
	EveryCopy bool
}

// Classify records a failure, and returns its error as a *LostError or wrapped in ErrUnavailable.
func (l *Losses) Classify(f Failure) error {
	l.mu.Lock()
	isNew, err := l.classifyLocked(f)
	l.updateLocked()
	l.mu.Unlock()
	if isNew && l.OnFailure != nil {
		l.OnFailure(err)
	}
	return err
}

func (l *Losses) classifyLocked(f Failure) (isNew bool, err error) {
	damage, ok := errors.AsType[*storage.DamageError](f.Err)
	guessed := mistake.MissingIsLost.Planted() && ok && f.Exact && damage.Missing
	if guessed || ok && f.Exact && !damage.Missing && (f.EveryCopy || l.damaged.Covers(f.Range)) {
		isNew = !l.damaged.Covers(f.Range)
		l.damaged.Add(f.Range)
		l.damageWhy = damage.Why
		l.unavailable.Remove(f.Range)
		return isNew, &LostError{Range: f.Range, Cause: f.Err}
	}
	if run, ok := l.declared.From(f.Range.First); ok && f.Exact && run.First == f.Range.First {
		run.Last = min(run.Last, f.Range.Last)
		l.unavailable.Remove(run)
		return false, &LostError{Range: run, Cause: f.Err}
	}
	if !f.Exact && f.EveryCopy && l.declared.Overlaps(f.Range) { // the reader goes on with one message at a time
		return false, &UnavailableError{Range: f.Range, Cause: f.Err}
	}
	isNew = len(l.unavailable) == 0
	if len(l.unavailable) < maxUnavailableRanges {
		l.unavailable.Add(f.Range)
	}
	l.outage = &UnavailableError{Range: f.Range, Exact: f.Exact, Cause: f.Err}
	return isNew, l.outage
}
