package mqtt

import (
	"math"
	"sync"
)

// sessionSender is the sender of the packets that come from the session. Other senders are core sources.
const sessionSender = math.MaxUint64

// aliasOverhead is the most that a topic alias adds to a packet, in bytes.
const aliasOverhead = 5

// aliasTable assigns topic aliases for the packets to one client, in order of first use.
//
// Publishers encode their packets independently, and only the packets of one sender keep their order on the way to the
// socket. So a packet omits the topic only if its own sender has defined the alias. Others define it again.
type aliasTable struct {
	limit int

	mu      sync.Mutex
	byTopic map[string]*alias
}

type alias struct {
	number  uint16
	senders [2]uint64 // the latest that defined it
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
	case a.senders[0] == sender || a.senders[1] == sender:
		return a.number, true
	}
	a.senders = [2]uint64{sender, a.senders[0]}
	return a.number, false
}
