//go:build simulation

package simulation

import (
	"maps"
	"slices"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// receipts records what the flushers of one stream have been told. The stream's ledger finds duplicates and changes.
type receipts struct {
	stream *stream

	mu          sync.Mutex        // guards the maps, which are by message ID, while flushers run
	connections map[string]string // on which it was sent
	confirmed   map[string]bool   // by a flush
	refused     map[string]bool   // with "no responders"
}

func newReceipts(st *stream) *receipts {
	return &receipts{
		stream: st, connections: make(map[string]string),
		confirmed: make(map[string]bool), refused: make(map[string]bool),
	}
}

func (r *receipts) noteSent(m message, connection string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stream.w.tracef("%s is sent by %s", m.ID, connection)
	r.connections[m.ID] = connection
}

func (r *receipts) noteConfirmed(messages []message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		r.confirmed[m.ID] = true
	}
}

func (r *receipts) noteRefused(m message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused[m.ID] = true
}

// missing reads the stream, checks what it has, and returns the IDs of the confirmed messages that it lacks. The
// flushers must have ended.
func (r *receipts) missing() []string {
	st, w := r.stream, r.stream.w
	if st.isForfeited() {
		return nil
	}
	missing := maps.Clone(r.confirmed)
	w.await("a replay of "+st.name, func() error {
		owed := st.owed()
		latest := make(map[string]message) // by connection
		var previous message
		err := st.read(w.admin, func(sequence uint64, stored jetstream.Msg) {
			m := st.received(sequence, stored.Subject(), stored.Data())
			connection := r.connections[m.ID]
			if before := latest[connection]; before.N > m.N {
				w.violate(reordered, "%s is stored before %s, both from %s", before.ID, m.ID, connection)
			}
			if r.refused[m.ID] {
				w.violate(misdelivered, "%s is stored, although it had no responders", m.ID)
			}
			if !st.continues(previous, m) {
				w.violate(lost, "%s has %v after %v", st.name, part{m.ID, m.Part}, part{previous.ID, previous.Part})
			}
			previous = m
			latest[connection] = m
			delete(missing, m.ID)
			delete(owed, sequence)
		})
		if err == nil && len(owed) > 0 { // no count excuses that
			w.violate(lost, "%s lacks the acknowledged messages %v", st.name, slices.Sorted(maps.Keys(owed)))
		}
		return err
	})
	return slices.Sorted(maps.Keys(missing))
}

// continues reports whether a stream that stores all parts of a message together may have next after previous.
func (st *stream) continues(previous, next message) bool {
	if previous.ID == "" || previous.Part == st.parts-1 {
		return next.Part == 0
	}
	return next.ID == previous.ID && next.Part == previous.Part+1
}

func (r *receipts) confirmations() int { return len(r.confirmed) }
