package state

import (
	"bytes"
	"errors"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A will that another process has left in a record is late. It is published only if it is known to be due, and if it
// contradicts no later retained message. In doubt it is discarded.

// witnessDelay is how long a new process leaves a will to the servers that have seen its owner end.
const witnessDelay = sweepInterval + 3*giveUpDelay

// lateVerdict says what becomes of a late will.
type lateVerdict uint8

const (
	publishLate lateVerdict = iota
	discardLate
	leaveToWitnesses
)

// judgeOpenWill decides about the OpenWill of a record whose owner is gone.
func (a *account) judgeOpenWill(r *record) (lateVerdict, error) {
	m := a.manager
	if !r.Disconnected.IsZero() { // the owner has stored that the will is due
		return a.judgeByRetained(r.OpenWill, storedAfter(r.Disconnected))
	}
	isKnown := a.isCrashKnown(r)
	switch {
	case a.withdrawals.has(r.ReleaseToken):
		return discardLate, nil
	case !isKnown && m.now().Sub(m.started) < witnessDelay:
		return leaveToWitnesses, nil
	case !isKnown:
		return discardLate, nil
	case m.config.Standalone: // no other server has taken messages, and this one may have had another name
		return a.judgeByRetained(r.OpenWill, func(s *api.StoredMsg) bool { return !s.Time.Before(m.startedAt()) })
	}
	lastKnown := a.owners.lastKnown(r)
	return a.judgeByRetained(r.OpenWill, func(s *api.StoredMsg) bool {
		return s.Time.After(lastKnown) && !a.isFromOwner(s, r)
	})
}

// isFromOwner reports whether a retained message is known to come from the process that has owned a record.
func (a *account) isFromOwner(s *api.StoredMsg, r *record) bool {
	m := a.manager
	process := field(s.Header, fieldProcess)
	switch {
	case len(process) > 0:
		return string(process) == r.Owner.Process
	case string(field(s.Header, fieldNode)) != r.Origin:
		return false
	case m.stored(r):
		return s.Time.Before(m.startedAt())
	}
	mayHaveReturned := m.config.Broker.Interested(a.name, releasePrefix+r.Origin) // in any queue group
	return !mayHaveReturned
}

// isCrashKnown reports whether the owner of a record that shows a connection is known to have crashed. An owner that
// stops normally leaves the same record if it cannot reach the stream, and its client may have sent DISCONNECT.
func (a *account) isCrashKnown(r *record) bool {
	m := a.manager
	if m.stored(r) {
		return m.config.Standalone || m.crashes.has(r.Owner.Process)
	}
	// The owner has not ended with the whole cluster if this process has run beside it.
	return !a.owners.lastKnown(r).Before(m.startedAt())
}

// judgeByRetained discards a will if one of its topics has a later retained message with another payload. A device
// that returns with a new client ID leaves no other sign.
func (a *account) judgeByRetained(w *storedWill, isLater func(*api.StoredMsg) bool) (lateVerdict, error) {
	for _, m := range w.Messages {
		stored, err := a.js.Message(retainedStream, api.MsgGetRequest{LastFor: retainedPrefix + m.Subject})
		if err != nil && !errors.Is(err, api.ErrStreamNotFound) {
			return discardLate, err
		}
		if stored != nil && isLater(stored) && !bytes.Equal(stored.Data, m.Payload) {
			return discardLate, nil
		}
	}
	return publishLate, nil
}

func storedAfter(t time.Time) func(*api.StoredMsg) bool {
	return func(s *api.StoredMsg) bool { return s.Time.After(t) }
}

// startedAt returns the start of this process as the wall clock shows it after any jumps.
func (m *Manager) startedAt() time.Time { return m.time.Wall().Add(-m.now().Sub(m.started)) }
