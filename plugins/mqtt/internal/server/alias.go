package server

import (
	"math"
	"slices"
	"sync"
)

// The senders of the packets that come from the session, and of the client's own live messages. Other senders are
// identified by their core source.
const (
	sessionSender = math.MaxUint64 - iota
	ownSender
)

// aliasOverhead is the most that a topic alias adds to a packet, in bytes.
const aliasOverhead = 5

// aliasTable assigns topic aliases for the packets to one client, in order of first use.
//
// Publishers encode their packets independently, and only the packets of one sender keep their order on the way to the
// socket. So a packet omits the topic only if its own sender has defined the alias, or if a definition is known to be
// in the outbox. Otherwise it defines the alias again.
type aliasTable struct {
	limit int

	mu      sync.Mutex
	byTopic map[string]*alias
	staged  []*alias // defined by ownSender since the last markFlushed
}

type alias struct {
	number  uint16
	senders [2]uint64 // the latest that defined it
	flushed bool      // a definition is in the outbox
}

// use returns the alias of a topic, or 0. known reports that the packet may omit the topic.
func (t *aliasTable) use(name []byte, sender uint64) (number uint16, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.byTopic[string(name)]
	switch {
	case a == nil && len(t.byTopic) >= t.limit:
		return 0, false
	case a == nil:
		if t.byTopic == nil {
			t.byTopic = make(map[string]*alias)
		}
		a = &alias{number: uint16(len(t.byTopic) + 1)}
		t.byTopic[string(name)] = a
	case a.flushed || a.senders[0] == sender || a.senders[1] == sender:
		return a.number, true
	}
	a.senders = [2]uint64{sender, a.senders[0]}
	if sender == ownSender && !slices.Contains(t.staged, a) {
		t.staged = append(t.staged, a)
	}
	return a.number, false
}

// markFlushed lets all senders use the aliases that ownSender has defined. Call it after flushing the connection.
func (t *aliasTable) markFlushed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.staged {
		a.flushed = true
	}
	t.staged = nil
}
