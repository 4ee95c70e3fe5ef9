package engine

import (
	"math"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// Message is a message to append to a stream.
type Message struct {
	Subject, Header, Body []byte
	Reply                 []byte // for the frontend; the engine ignores it
	Tag                   any    // likewise
	ID                    []byte // for deduplication; empty: none
	// Seq and Time, in Unix nanoseconds, are set by a mirror or a restore. 0 means the next sequence, and now.
	Seq  uint64
	Time int64
	TTL  time.Duration // 0: none; see also Never
	// Rollup selects earlier messages to remove when this one is stored.
	Rollup Rollup
	// Replaces, if not empty, is a literal subject whose messages are removed when this one is stored.
	Replaces []byte
	// Supersedes, if not 0, is the sequence of an earlier message that is removed when this one is stored.
	Supersedes uint64
	// Receipt, if not empty, is a literal subject on which an empty message is committed just before this one. While
	// that exists, a message with the same Receipt is a duplicate, whatever the duplicate window. An interest stream
	// stores no receipt unless it would keep both. An atomic batch ignores it.
	Receipt []byte
	Expect  Expect
	Chain   *Chain // nil: none
	// Continued says that the next message is another part of the same split message. The parts are stored together or
	// fail with the same error. They may share an ID, and their expectations refer to the stream before the first. Only
	// the Receipt of the first counts, and the Chain and Bookmark of the last. Seq and Time are ignored.
	Continued bool
	// Bookmark, if not nil, is the message's position in the upstream stream that it was copied from.
	Bookmark *SourceOffset
	// Deriver, if not nil, computes the header and the body.
	Deriver Deriver
	// Refusals are errors that the frontend found. Each rejects the message at its stage, unless an earlier check has.
	Refusals [Stages]error
	// Outcome is valid once the batch is handed to Frontend.Settled.
	Outcome Outcome

	failed storedAt // see FailedOutcome
}

// storedAt has the fields of the [Outcome] of a stored message.
type storedAt struct {
	seq, previous uint64
	time          int64
}

// FailedOutcome returns the outcome that a message had in a write that has failed, or the zero value. The write may
// have been applied all the same; see [LoadedUpTo]. Internal use: only a frontend that waits for its store needs it.
func FailedOutcome(m *Message) Outcome {
	return Outcome{Seq: m.failed.seq, Previous: m.failed.previous, Time: m.failed.time}
}

// size returns the total length of subject, header and body.
func (m *Message) size() int { return len(m.Subject) + len(m.Header) + len(m.Body) }

// record returns the message as a record of the message log. The time is in Unix nanoseconds.
func (m *Message) record(seq uint64, at int64) storage.Record {
	return storage.Record{Seq: seq, Time: at, Subject: m.Subject, Header: m.Header, Payload: m.Body}
}

func sizeOf(r *storage.Record) index.Size { return index.NewSize(r.Size(), len(r.Header) > 0) }

// Chain links messages that must be stored without gaps: after one is rejected, the later ones fail with ErrChain.
// A Chain must be used with one stream only.
type Chain struct{ broken bool }

// Deriver computes a message from its predecessor, as a counter does. It is called with the stream locked, so it must
// be quick and must not call the stream.
type Deriver interface {
	// Derive sets the header and body of a message that has passed most checks. last is the previous sequence of its
	// subject, or 0, and seq is its own.
	Derive(m *Message, last, seq uint64) error
	// Forget reports that a message on subject was rejected after Derive.
	Forget(subject []byte)
}

// Never is the TTL of a message that does not expire, not even by the stream's MaxAge.
const Never time.Duration = math.MaxInt64

// Rollup selects the messages that a new one replaces.
type Rollup uint8

// The kinds of rollup.
const (
	RollupNone      Rollup = iota
	RollupOfSubject        // all messages with the same subject
	RollupOfAll            // all messages of the stream
)

// Expect holds conditions that the stream must meet for a message to be stored. Which selects the ones that apply.
type Expect struct {
	Which         Expectation
	Last          uint64 // the stream's last sequence
	LastOfSubject uint64 // the last sequence of the message's subject; 0: it has no messages
	Filter        []byte // if set, LastOfSubject refers to the subjects that match it
	LastID        []byte // the ID of the last message; empty: it had none
}

// Expectation is a set of the conditions in [Expect].
type Expectation uint8

// The conditions.
const (
	ExpectLast Expectation = 1 << iota
	ExpectLastOfSubject
	ExpectLastID
)

// Stage is a point between the stream's own checks of a message. See Message.Refusals.
type Stage int

// The stages, in order.
const (
	OnArrival       Stage = iota // before all checks
	AfterSequences               // after the expected sequences
	AfterDuplicates              // after deduplication and the expected last ID
	AfterInterest                // after the interest check and Frontend.Admit
	Stages
)

// Outcome is the result of appending a message.
type Outcome struct {
	Seq       uint64 // the message's sequence, or the original's if it is a duplicate
	Duplicate bool
	Receipt   bool  // the stream has the message's receipt
	Err       error // why it was rejected
	// Time, in Unix nanoseconds, and Previous, the preceding sequence of the same subject or 0, are set only if the
	// message was stored.
	Time     int64
	Previous uint64
}

// Batch is a list of messages to append, with the memory that holds them. The stream owns it from Append until
// Frontend.Settled.
type Batch struct {
	Messages []Message
	// Whole makes the batch atomic: either all messages are stored or none. On failure the last message has the reason
	// and the others ErrChain. Seq, Time, Chain and Bookmark of the messages are ignored.
	Whole bool
	// Turn is that of the caller of Append, or nil. The commit and all that follows run in it if they can. During
	// Frontend.Settled it is the turn of that call, if deliveries may follow in that.
	Turn *runqueue.Turn

	free   []byte // the unused end of memory
	memory []byte
}

// Add copies a message into the batch. The result is valid until the next Add.
func (b *Batch) Add(subject, header, body, reply []byte) *Message {
	if n := len(b.Messages); n < cap(b.Messages) {
		b.Messages = b.Messages[:n+1] // zeroed by Reset
	} else {
		b.Messages = append(b.Messages, Message{})
	}
	m := &b.Messages[len(b.Messages)-1]
	m.Subject, m.Header, m.Body, m.Reply = b.Keep(subject), b.Keep(header), b.Keep(body), b.Keep(reply)
	return m
}

// maxBatchChunk is the size in bytes at which a Batch's allocations stop doubling, so that a large one wastes little.
const maxBatchChunk = 8 << 20

// Keep copies bytes into the batch's memory. It returns nil for an empty slice.
func (b *Batch) Keep(bytes []byte) []byte {
	if len(bytes) == 0 {
		return nil
	}
	if len(b.free) < len(bytes) {
		size := min(2*len(b.memory), maxBatchChunk)
		b.memory = make([]byte, max(size, 1<<10, len(bytes))) // earlier messages keep the old memory
		b.free = b.memory
	}
	kept := b.free[:len(bytes):len(bytes)]
	b.free = b.free[len(bytes):]
	copy(kept, bytes)
	return kept
}

// maxReusedBatchBytes is the most memory that a Batch keeps across Reset.
const maxReusedBatchBytes = 1 << 20

// Reset empties the batch for reuse.
func (b *Batch) Reset() {
	clear(b.Messages)
	b.Messages, b.Whole = b.Messages[:0], false
	b.Turn = nil
	if len(b.memory) > maxReusedBatchBytes {
		b.memory = nil
	}
	b.free = b.memory
}

// fail sets err as the outcome of the messages, except those that earlier write batches have committed, up to the
// sequence committed. A rejection does not stand: it may rest on the failed write, or on a former leader's state.
// Nor does a duplicate, if the store may have lost its original.
func (b *Batch) fail(err error, committed uint64, mayHaveLost bool) {
	for i := range b.Messages {
		o := &b.Messages[i].Outcome
		accepted := o.Err == nil && o.Seq != 0
		if accepted && !o.Duplicate && o.Seq > committed {
			b.Messages[i].failed = storedAt{seq: o.Seq, previous: o.Previous, time: o.Time}
		}
		if !accepted || o.Seq > committed || o.Duplicate && mayHaveLost {
			*o = Outcome{Err: err}
		}
	}
}
