package state

import (
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// No client can send a will again, so the server repeats the writes of one that meets an outage of its streams.
// Until they are done, the session's record keeps the will for the case that the server stops; see owner.go.

// The first and the longest delay between two attempts.
const firstWillDelay, maxWillDelay = 500 * time.Millisecond, 8 * time.Second

// willWrite stores one copy of a will. seq is that of the session's record.
type willWrite func(seq uint64) error

// isOutage reports whether a request may succeed once its stream has a leader and a store again.
func isOutage(err error) bool {
	e, isAPI := errors.AsType[*api.Error](err)
	switch {
	case !isAPI:
		return errors.Is(err, errTimeout) || temporary(err)
	case e.Is(api.ErrStreamStoreFailed): // limits and rejections have this number too
		return strings.HasPrefix(e.Description, "stream has stopped")
	}
	return e.Code >= 500
}

// startRepeating runs repeatWillWrites in the background, and then has the sweeper take the will out of the record.
func (a *account) startRepeating(writes []willWrite, hash string, seq uint64) {
	a.countRepeating(hash, 1)
	go func() {
		a.repeatWillWrites(writes, hash, seq)
		if a.manager.ctx.Err() != nil { // the will stays for the next process
			return
		}
		a.countRepeating(hash, -1)
		a.sweeper.hasten(hash, seq)
	}()
}

func (a *account) countRepeating(hash string, change int) { a.count(&a.mu.repeating, hash, change) }

// count changes a number in one of the maps below a.mu, which keep no zeros.
func (a *account) count(counts *map[string]int, hash string, change int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	put(counts, hash, (*counts)[hash]+change)
	if (*counts)[hash] == 0 {
		delete(*counts, hash)
	}
}

func (a *account) isRepeatingWill(hash string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.repeating[hash] > 0
}

// repeatWillWrites makes the writes in order. It gives up when the server stops, and when the client has connected
// again, since the will would then contradict its later messages. seq is that of the record when the will was due.
func (a *account) repeatWillWrites(writes []willWrite, hash string, seq uint64) {
	m := a.manager
	backoff := wait.Backoff{First: firstWillDelay, Limit: maxWillDelay}
	for len(writes) > 0 && m.ctx.Err() == nil {
		current, currentSeq, err := a.loadRecord(hash)
		if current != nil && currentSeq != seq && current.Disconnected.IsZero() {
			a.warnf("Discarding a will in account %q that has waited for JetStream until its client returned", a.name)
			return
		}
		if err == nil {
			err = writes[0](currentSeq)
		}
		switch {
		case err == nil:
			writes = writes[1:]
		case errors.Is(err, errRecordReplaced) && a.hasRecord(hash, currentSeq): // it is stored already, or fenced
			writes = writes[1:]
		case errors.Is(err, errRecordReplaced), isOutage(err): // the session's own end may have replaced the record
			m.sleep(backoff.Next())
		default:
			a.warnf("Unable to store a will in account %q after an outage: %s", a.name, redact.Rejection(err))
			return
		}
	}
}

// hasRecord reports whether a session's record is known to have a sequence, which is 0 for none.
func (a *account) hasRecord(hash string, seq uint64) bool {
	_, current, err := a.loadRecord(hash)
	return err == nil && current == seq
}
