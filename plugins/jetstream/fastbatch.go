package jetstream

import (
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// fastBatch is a series of messages that are stored as they come and acknowledged from time to time.
//
// On arrival it is only decided whether a message is to be stored. Every message, also one that is not stored, then
// passes the engine and is answered when it is settled. So the answers do not depend on how many are in flight.
//
// Sequences are those in the batch, but for last. All of it is guarded by fastBatches.mu.
type fastBatch struct {
	id       string
	tolerant bool         // it goes on behind what is missing or refused
	chain    engine.Chain // of its messages, unless it is tolerant
	most     uint64       // messages between two acknowledgements

	// As of the last message that arrived.
	arrived uint64 // its sequence
	onWay   int    // messages that are with the engine
	touched time.Time
	timer   clock.Timer // drops the batch when nothing comes

	// As of the last message that was settled.
	settled  uint64 // up to this one everything is stored, refused or missing
	told     uint64 // settled, as the publisher was told last
	interval uint64 // messages between two acknowledgements; it moves towards a fair share. 0: none was settled yet
	last     uint64 // sequence in the stream of the last message that was stored
	ended    bool
}

// flowAck tells a publisher how far a batch is, and how many messages may come until the next one.
type flowAck struct {
	Type     string `json:"type"`
	Seq      uint64 `json:"seq"`
	Messages uint64 `json:"msgs"`
}

// flowGap tells a publisher that messages are missing.
type flowGap struct {
	Type     string `json:"type"`
	Expected uint64 `json:"last_seq"`
	Seq      uint64 `json:"seq"` // that came instead
}

// flowError tells a publisher why a message was not stored.
type flowError struct {
	Type  string     `json:"type"`
	Seq   uint64     `json:"seq"`
	Error *api.Error `json:"error"`
}

// said is an answer to a publisher.
func said(reply []byte, what any) broker.Outgoing {
	text, _ := json.Marshal(what) // plain values only
	return broker.Outgoing{Subject: reply, Body: text}
}

// fastStep is what a message means for a batch that has got to some sequence.
type fastStep struct {
	reached uint64 // the sequence that the batch has got to with it
	gap     bool   // it is not the expected one
	stores  bool
	ends    bool
}

// step interprets a message that comes behind a sequence. Arrival and settlement both use it, so they agree.
func (b *fastBatch) step(after uint64, r *fastReply) fastStep {
	if r.operation == fastPing {
		switch {
		case r.seq <= after:
			return fastStep{reached: after}
		case b.tolerant:
			return fastStep{reached: r.seq, gap: true}
		}
		return fastStep{reached: after, gap: true, ends: true}
	}
	gap := r.seq != after+1
	switch {
	case gap && (!b.tolerant || r.seq <= after):
		return fastStep{reached: after, gap: true, ends: true}
	case r.operation == fastCommitEnd:
		return fastStep{reached: r.seq - 1, gap: gap, ends: true}
	}
	return fastStep{reached: r.seq, gap: gap, stores: true, ends: r.operation == fastCommit}
}

// answer appends the answers to a settled message, and reports whether the batch ends with it. active is the number
// of batches of the stream, with this one.
func (b *fastBatch) answer(s *stream, r *fastReply, m *engine.Message, active int, out *[]broker.Outgoing) (ends bool) {
	say := func(what any) { *out = append(*out, said(m.Reply, what)) }
	step, err := b.step(b.settled, r), m.Outcome.Err
	switch {
	case step.gap && r.operation == fastPing:
		say(&flowGap{"gap", b.settled + 1, r.seq + 1})
	case step.gap:
		say(&flowGap{"gap", b.settled + 1, r.seq})
	case r.operation == fastStart:
		say(&flowAck{"ack", 0, b.interval})
	}
	b.settled = step.reached
	refused := step.stores && err != nil
	switch {
	case refused && r.seq == 1 && !b.tolerant:
		*out = append(*out, s.failure(m.Reply, err))
		return true
	case refused:
		say(&flowError{"err", r.seq, refusalOf(err)})
		if step.ends = step.ends || !b.tolerant; step.ends {
			b.settled = r.seq - 1
		}
	case step.stores && (!m.Outcome.Duplicate || b.last == 0):
		b.last = m.Outcome.Seq
	}
	switch {
	case step.ends:
		*out = append(*out, broker.Outgoing{Subject: m.Reply, Body: s.batchAck(b.last, b.id, b.settled)})
	case !refused && (b.advance(active) || r.operation == fastPing):
		say(&flowAck{"ack", b.told, b.interval})
	}
	return step.ends
}

// share is how many messages of fast batches may come to a stream until it acknowledges some.
const share = 500

// advance reports whether an acknowledgement is due, and notes it. The fewer batches are active the rarer it is.
func (b *fastBatch) advance(active int) bool {
	due := (b.settled - b.told) / b.interval * b.interval
	if due == 0 {
		return false
	}
	b.told += due
	switch fair := min(max(share/uint64(active), 1), b.most); {
	case b.interval < fair:
		b.interval = min(2*b.interval, fair)
	case b.interval > fair:
		b.interval = max(b.interval/2, fair)
	}
	return true
}
