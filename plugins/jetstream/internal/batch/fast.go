package batch

import (
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// ackBudget is how many unacknowledged messages the fast batches of one stream share.
const ackBudget = 500

// Fast is one fast batch, and the [engine.Message.Tag] of each of its messages. FastSet.mu guards it.
//
// Arrival decides only whether a message is stored. Every message, stored or not, then passes through the engine and is
// answered when it is committed, so the responses do not depend on how many messages are in flight.
type Fast struct {
	id          string
	allowGaps   bool
	chain       engine.Chain // joins its messages, unless gaps are allowed
	maxAckEvery uint64

	// State as of the last arrival.
	arrivedSeq uint64 // batch sequence
	inFlight   int    // messages in the engine
	activeAt   time.Time
	timer      clock.Timer // drops an idle batch

	// State as of the last commit.
	committedSeq uint64 // batch sequence up to which every message is stored, rejected or missing
	ackedSeq     uint64 // batch sequence in the last ack
	ackEvery     uint64 // current ack interval, which moves towards a fair share; 0 before the first commit
	streamSeq    uint64 // of the last stored message
	ended        bool
}

// The responses that a fast batch gets before its final publish ack.
type (
	ackResponse struct {
		Type     string `json:"type"`
		Seq      uint64 `json:"seq"`
		Messages uint64 `json:"msgs"` // until the next ack
	}
	gapResponse struct {
		Type     string `json:"type"`
		Expected uint64 `json:"last_seq"`
		Seq      uint64 `json:"seq"` // that arrived instead
	}
	errorResponse struct {
		Type  string     `json:"type"`
		Seq   uint64     `json:"seq"`
		Error *api.Error `json:"error"`
	}
)

// transition is the effect of one message on a batch.
type transition struct {
	seq    uint64 // the batch sequence afterwards
	gap    bool   // the message is not the expected one
	stores bool
	ends   bool
}

// next returns the effect of a message on the batch at sequence seq. Arrival and commit both use it, so they agree.
func (b *Fast) next(seq uint64, r *fastReply) transition {
	if r.op == opPing {
		switch {
		case r.seq <= seq:
			return transition{seq: seq}
		case b.allowGaps:
			return transition{seq: r.seq, gap: true}
		}
		return transition{seq: seq, gap: true, ends: true}
	}
	gap := r.seq != seq+1
	switch {
	case gap && (!b.allowGaps || r.seq <= seq):
		return transition{seq: seq, gap: true, ends: true}
	case r.op == opCommitEnd:
		return transition{seq: r.seq - 1, gap: gap, ends: true}
	}
	return transition{seq: r.seq, gap: gap, stores: true, ends: r.op == opCommit}
}

// respondLocked appends the responses to a committed message, and reports whether the batch ends with it.
func (s *FastSet) respondLocked(b *Fast, r *fastReply, m *engine.Message, out *[]broker.Outgoing) (ends bool) {
	respond := func(body []byte) { *out = append(*out, broker.Outgoing{Subject: m.Reply, Body: body}) }
	t, err := b.next(b.committedSeq, r), m.Outcome.Err
	switch {
	case t.gap && r.op == opPing:
		respond(wire.MustMarshal(&gapResponse{"gap", b.committedSeq + 1, r.seq + 1}))
	case t.gap:
		respond(wire.MustMarshal(&gapResponse{"gap", b.committedSeq + 1, r.seq}))
	case r.op == opStart:
		respond(wire.MustMarshal(&ackResponse{"ack", 0, b.ackEvery}))
	}
	b.committedSeq = t.seq
	rejected := t.stores && err != nil
	switch {
	case rejected && r.seq == 1 && !b.allowGaps:
		respond(s.Acks.AppendError(nil, err))
		return true
	case rejected:
		respond(wire.MustMarshal(&errorResponse{"err", r.seq, wire.PublishError(err)}))
		if t.ends = t.ends || !b.allowGaps; t.ends {
			b.committedSeq = r.seq - 1
		}
	case t.stores && (!m.Outcome.Duplicate || b.streamSeq == 0):
		b.streamSeq = m.Outcome.Seq
	}
	switch {
	case t.ends:
		respond(s.Acks.AppendBatch(nil, b.streamSeq, b.id, b.committedSeq))
	case !rejected && (b.advanceAck(s.active) || r.op == opPing):
		respond(wire.MustMarshal(&ackResponse{"ack", b.ackedSeq, b.ackEvery}))
	}
	return t.ends
}

// advanceAck reports whether an ack is due. If so, it advances ackedSeq and moves the ack interval towards an equal
// share of ackBudget among the active batches.
func (b *Fast) advanceAck(active int) bool {
	due := (b.committedSeq - b.ackedSeq) / b.ackEvery * b.ackEvery
	if due == 0 {
		return false
	}
	b.ackedSeq += due
	switch share := min(max(ackBudget/uint64(active), 1), b.maxAckEvery); {
	case b.ackEvery < share:
		b.ackEvery = min(2*b.ackEvery, share)
	case b.ackEvery > share:
		b.ackEvery = max(b.ackEvery/2, share)
	}
	return true
}
