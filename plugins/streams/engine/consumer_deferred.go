package engine

import (
	"math"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
)

// With order per key, a worker that has timed out must not release a key while another has the same message. Its
// acknowledgement or termination is deferred until that one answers or times out too.

// answerLocked applies or defers an acknowledgement.
func (c *Consumer) answerLocked(a *Acknowledgement) ackstate.Result {
	if c.selection.keyed && a.Attempt > 0 && c.acks.Superseded(a.Seq, a.Attempt) {
		return c.answerLateLocked(a)
	}
	deferred := c.acks.DeferredOf(a.Seq)
	switch {
	case deferred == 0:
		return c.applyLocked(a)
	case a.Kind == Progress:
		c.applyLocked(a)
		c.deferLocked(a.Seq, deferred)
	default:
		c.applyDeferredLocked(a.Seq, deferred)
	}
	return ackstate.Result{}
}

// answerLateLocked handles the answer to a superseded delivery. The first final answer counts.
func (c *Consumer) answerLateLocked(a *Acknowledgement) ackstate.Result {
	d, _ := c.acks.Get(a.Seq)
	switch {
	case a.Kind == Nak || a.Kind == Progress || c.acks.DeferredOf(a.Seq) != 0:
		return ackstate.Result{}
	case a.Kind == Term:
		c.deferLocked(a.Seq, ackstate.DeferredTerm)
	default:
		c.deferLocked(a.Seq, ackstate.DeferredAck)
	}
	return ackstate.Result{Effective: true, Time: time.Unix(0, d.Time), Attempts: int(d.Attempts)}
}

func (c *Consumer) applyDeferredLocked(seq uint64, answer ackstate.Deferred) {
	d, _ := c.acks.Get(seq)
	a := Acknowledgement{Seq: seq, Position: d.ConsumerSeq}
	if answer == ackstate.DeferredTerm {
		a.Kind = Term
	}
	c.applyLocked(&a)
}

func (c *Consumer) deferLocked(seq uint64, answer ackstate.Deferred) {
	deferred := c.acks.Defer(seq, answer)
	if !deferred {
		c.applyDeferredLocked(seq, answer)
	}
}

// setPolicyLocked changes the policy, and defers the deferred answers to the end of the new ack wait.
func (c *Consumer) setPolicyLocked(policy ackstate.Policy) {
	seqs := c.acks.DeferredUntil(math.MaxInt64)
	answers := make([]ackstate.Deferred, len(seqs))
	for i, seq := range seqs {
		answers[i] = c.acks.DeferredOf(seq)
	}
	c.acks.SetPolicy(policy)
	for i, seq := range seqs {
		c.deferLocked(seq, answers[i])
	}
}
