package state

import (
	"math"
	"time"
)

// maxJournaledOrigins bounds a generation of journaledOrigins. A session's consumers have no more messages open.
const maxJournaledOrigins = math.MaxUint16

// journaledOrigins remembers the QoS 2 messages that have lately moved from their consumers to the journal. After a
// pause for longer than its ack wait, a consumer repeats all open messages, and such a repeat can arrive after the
// whole exchange with the client. Session.mu guards it.
//
// It has two generations, and drops at most one at a tick. So it remembers a message for at least an ack wait, and a
// pause of any length cannot make it forget the latest ones.
type journaledOrigins struct {
	newer, older map[origin]struct{}
	since        time.Time // when newer began
}

func (j *journaledOrigins) add(from origin, now time.Time) {
	if len(j.newer) >= maxJournaledOrigins {
		j.rotate(now)
	}
	if j.isEmpty() {
		j.since = now
	}
	put(&j.newer, from, struct{}{})
}

func (j *journaledOrigins) has(from origin) bool {
	_, isNewer := j.newer[from]
	_, isOlder := j.older[from]
	return isNewer || isOlder
}

func (j *journaledOrigins) isEmpty() bool { return len(j.newer)+len(j.older) == 0 }

// age starts a new generation if the newer one has lasted for an ack wait.
func (j *journaledOrigins) age(now time.Time, ackWait time.Duration) {
	if now.Sub(j.since) >= ackWait {
		j.rotate(now)
	}
}

func (j *journaledOrigins) rotate(now time.Time) {
	j.older = j.newer
	j.newer = nil
	j.since = now
}

// isJournaled reports whether a member on this server has lately moved a message of the group to its journal.
func (g *shareGroup) isJournaled(from origin) bool {
	for _, s := range g.localMembers() {
		s.mu.Lock()
		has := s.out.journaled.has(from)
		s.mu.Unlock()
		if has {
			return true
		}
	}
	return false
}
