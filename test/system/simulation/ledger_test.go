//go:build simulation

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// message is the payload of a publish, and of what a client receives.
type message struct {
	ID   string `json:"id"` // unique in a run
	N    int    `json:"n"`
	Key  string `json:"key"` // the last token of the subject
	Card string `json:"card"`
	Fill string `json:"fill"`
	Part int    `json:"part,omitempty"` // of a split message
}

var keys = []string{"a", "b", "c"}

func (m message) payload() []byte {
	payload, err := json.Marshal(m)
	must(err)
	return payload
}

// idField returns the text by which payloads are found on a disk, for the start of an ID.
func idField(prefix string) []byte { return []byte(`"id":"` + prefix) }

// part identifies a stored message.
type part struct {
	id     string
	number int
}

// ledger records what clients have seen of one stream, and checks each observation against the earlier ones.
type ledger struct {
	history *history
	name    string
	// parts is how many messages a publish becomes.
	parts int
	// transformed, if set, reports whether a received card is right for a message. Otherwise cards stay unchanged.
	transformed func(sent time.Time, card string) bool

	mu        sync.Mutex
	sent      map[string]message
	sentAt    map[string]time.Time
	stored    map[uint64]part // acknowledged to a publisher, or received
	sequences map[part]uint64
	// forfeited is set when the faults may have destroyed the last copy of something. The stream then owes only the
	// messages in salvaged, and may give sequences again.
	forfeited bool
	salvaged  []part
}

func (w *world) newLedger(name string) *ledger {
	l := &ledger{
		history: &w.history, name: name, parts: 1, sent: make(map[string]message), sentAt: make(map[string]time.Time),
		stored: make(map[uint64]part), sequences: make(map[part]uint64),
	}
	w.ledgers.Store(name, l)
	return l
}

// newMessage records a message that is about to be published.
func (l *ledger) newMessage(d dice) message {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := message{
		ID: fmt.Sprintf("%s-%05d", l.name, len(l.sent)), N: len(l.sent), Key: pick(d, keys...), Card: "4111",
		Fill: strings.Repeat("x", between(d, 1, 2000)),
	}
	l.sent[m.ID] = m
	l.sentAt[m.ID] = time.Now()
	return m
}

// acknowledged records the response to a publish.
func (l *ledger) acknowledged(m message, sequence uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history.tracef("%s is acknowledged as %d", m.ID, sequence)
	for i := range l.parts {
		l.placeLocked(part{m.ID, i}, sequence+uint64(i))
	}
}

func (l *ledger) placeLocked(p part, sequence uint64) {
	if l.forfeited {
		return
	}
	if other, ok := l.stored[sequence]; ok && other != p {
		l.history.violate(sequenceReused, "%s gave %d to %v and to %v", l.name, sequence, other, p)
	}
	if other, ok := l.sequences[p]; ok && other != sequence {
		l.history.violate(duplicated, "%s has %v as %d and as %d", l.name, p, other, sequence)
	}
	l.stored[sequence] = p
	l.sequences[p] = sequence
}

// verify checks that a payload is one that was published.
func (l *ledger) verify(subject string, payload []byte) message {
	l.mu.Lock()
	defer l.mu.Unlock()
	var got message
	err := json.Unmarshal(payload, &got)
	want, known := l.sent[got.ID]
	want.Part = min(got.Part, l.parts-1)
	if l.transformed != nil {
		want.Card = "as deployed"
		_, storedBefore := l.sequences[part{got.ID, got.Part}] // a forfeit may also have cost the deployments
		if l.forfeited && !storedBefore || l.transformed(l.sentAt[got.ID], got.Card) {
			want.Card = got.Card
		}
	}
	if err != nil || !known || got != want || subject != l.name+"."+want.Key {
		l.history.violate(changed, "%s delivered %.90q on %s", l.name, payload, subject)
	}
	return got
}

// received checks and records a message that was read from the stream.
func (l *ledger) received(sequence uint64, subject string, payload []byte) message {
	m := l.verify(subject, payload)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.placeLocked(part{m.ID, m.Part}, sequence)
	return m
}

// owed returns the messages that the stream is known to have stored, by sequence.
func (l *ledger) owed() map[uint64]message {
	l.mu.Lock()
	defer l.mu.Unlock()
	owed := make(map[uint64]message)
	for sequence, p := range l.stored {
		if !l.forfeited || slices.Contains(l.salvaged, p) {
			m := l.sent[p.id]
			m.Part = p.number
			owed[sequence] = m
		}
	}
	return owed
}

// forfeit excuses the loss of everything but some messages.
func (l *ledger) forfeit(reason string, salvaged ...part) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.forfeited {
		l.history.logf("%s is forfeited: %s", l.name, reason)
	}
	l.forfeited = true
	l.salvaged = salvaged
}

func (l *ledger) isForfeited() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forfeited
}

// unlessForfeited wraps an attempt that need not succeed after a forfeit.
func (l *ledger) unlessForfeited(attempt func() error) func() error {
	return func() error {
		if l.isForfeited() {
			return nil
		}
		return attempt()
	}
}
