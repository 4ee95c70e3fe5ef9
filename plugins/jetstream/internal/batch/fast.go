package batch

import (
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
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

// respondLocked appends the responses to a committed message, and reports whether the batch ends with it. The first
// response may concern the message's place in the batch, and the others what has become of it.
func (s *FastSet) respondLocked(b *Fast, r *fastReply, m *engine.Message, out *[]broker.Outgoing) (ends bool) {
	respond := func(body []byte) { *out = append(*out, broker.Outgoing{Subject: m.Reply, Body: body}) }
	t, expected := b.next(b.committedSeq, r), b.committedSeq+1
	b.committedSeq = t.seq

	switch {
	case t.gap && r.op == opPing:
		// A ping has the sequence of the last message that the client has sent, so that message is missing too.
		respond(wire.MustMarshal(&gapResponse{"gap", expected, r.seq + 1}))
	case t.gap:
		// Messages before this one are missing, or its sequence was used already.
		respond(wire.MustMarshal(&gapResponse{"gap", expected, r.seq}))
	case r.op == opStart:
		// The client learns that the batch is open, and after how many messages it gets the next ack.
		respond(wire.MustMarshal(&ackResponse{"ack", 0, b.ackEvery}))
	}

	switch {
	case !t.stores:
		// A ping, an end without a message, or a message at a gap that ends the batch. The error in its outcome only
		// says that it was not to be stored.
	case m.Outcome.Err != nil:
		return s.respondToRejectionLocked(b, r, m.Outcome.Err, t.ends, respond)
	case m.Outcome.Duplicate && b.streamSeq != 0:
		// It counts as a message of the batch. But its sequence is that of the older original, and the final publish
		// ack names the last message that the batch has stored.
	default:
		// It is stored. Or it is a duplicate, and the batch has no other sequence to report yet.
		b.streamSeq = m.Outcome.Seq
	}

	if t.ends { // the final publish ack takes the place of any ack that is due
		respond(s.finalAck(b))
		return true
	}
	ackIsDue := b.advanceAck(s.active)
	if ackIsDue || r.op == opPing { // a ping repeats the latest ack, which the client may have missed
		respond(wire.MustMarshal(&ackResponse{"ack", b.ackedSeq, b.ackEvery}))
	}
	return false
}

// respondToRejectionLocked responds to a message that the stream has rejected, and reports whether the batch ends.
// isLast says that the client has marked the message as the last of its batch.
func (s *FastSet) respondToRejectionLocked(
	b *Fast, r *fastReply, cause error, isLast bool, respond func(body []byte),
) (ends bool) {
	switch {
	case !b.allowGaps && r.seq == 1:
		// The batch ends before it has stored anything, so the client gets the error of an ordinary publish.
		respond(s.Acks.AppendError(nil, cause))
		return true
	case !b.allowGaps, isLast:
		// The client has forbidden the gap that this message would leave, or will send no other. The final publish ack
		// counts the messages before it.
		respond(wire.MustMarshal(&errorResponse{"err", r.seq, wire.PublishError(cause)}))
		b.committedSeq = r.seq - 1
		respond(s.finalAck(b))
		return true
	default:
		// The batch goes on without the message. An ack that is due follows the next ping, or message that is not
		// rejected.
		respond(wire.MustMarshal(&errorResponse{"err", r.seq, wire.PublishError(cause)}))
		return false
	}
}

// finalAck returns the publish ack that ends a batch.
func (s *FastSet) finalAck(b *Fast) []byte {
	return s.Acks.AppendBatch(nil, b.streamSeq, b.id, b.committedSeq)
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
