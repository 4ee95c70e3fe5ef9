package engine

import (
	"slices"
	"time"
)

// Answer is what a client says of a message that it was given.
type Answer struct {
	Kind     AnswerKind
	Seq      uint64
	Position uint64        // of the delivery that is answered
	Delay    time.Duration // of a Nak; 0 or lower: none
	Reason   string        // of a Term
}

// AnswerKind is the kind of an answer.
type AnswerKind uint8

// The answers.
const (
	Ack      AnswerKind = iota // it is done
	Nak                        // it is to be delivered again
	Progress                   // it takes longer: the ack wait begins anew
	Term                       // it is not to be delivered again
)

// Settle takes an answer. If it is not ahead, and durable is not nil, that is called when what the answer and all before
// it have changed survives a loss of power, or with the reason why it may not. Without it nobody waits for the store.
//
// durable is called by the goroutine that calls Front.Settled.
func (c *Consumer) Settle(a Answer, durable func(error)) Settlement {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.gone {
		return Settlement{Ahead: true}
	}
	now := s.engine.clock.Now().UnixNano()
	var done Settlement
	switch a.Kind {
	case Ack:
		done = c.ledger.acknowledge(a.Seq)
	case Nak:
		done = c.ledger.nak(a.Seq, a.Position, a.Delay, now)
	case Progress:
		done = c.ledger.progress(a.Seq, now)
	case Term:
		done = c.ledger.terminate(a.Seq)
		if done.Effective {
			s.tellLocked(Event{Kind: Terminated, Consumer: c, Seq: a.Seq, Position: a.Position, Attempts: done.Attempts, Reason: a.Reason})
		}
	}
	c.movedLocked()
	if durable != nil && !done.Ahead {
		s.confirmLocked(durable)
	}
	return done
}

// Return takes back messages that were taken and reached nobody. They are the next to be delivered. What a consumer without
// acknowledgements was given is only taken back if nothing was delivered after it.
func (c *Consumer) Return(seqs []uint64) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.gone || len(seqs) == 0 {
		return
	}
	l := c.ledger
	switch {
	case l.terms.ack != AckNone:
		l.takeBack(seqs)
		c.exhaustQueuedLocked(len(seqs))
	case c.lastLocked(seqs):
		l.do(opRewind, uint64(len(seqs)), l.delivered.Stream-seqs[0]+1)
		if seqs[0] <= l.chosenTo && !c.settings.Volatile {
			c.writeLocked(s.openLocked()) // earlier images do not have what was chosen and delivered
		}
	}
	c.afreshLocked()
	c.movedLocked()
	c.readyLocked()
}

// lastLocked tells whether these messages were the last to be delivered, if nothing of them is stored. Some may have left the
// stream since.
func (c *Consumer) lastLocked(seqs []uint64) bool {
	l := c.ledger
	if l.next != l.delivered.Stream+1 || seqs[len(seqs)-1] != l.delivered.Stream || uint64(len(seqs)) > l.delivered.Consumer {
		return false
	}
	for m := range c.wantedLocked(seqs[0]) {
		if m.seq > l.delivered.Stream {
			break
		}
		if _, among := slices.BinarySearch(seqs, m.seq); !among {
			return false
		}
	}
	return true
}
