package engine

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// Message is one that is to be appended.
type Message struct {
	Subject, Header, Body []byte
	Reply                 []byte // the front's
	Tag                   any    // the front's
	ID                    []byte // for duplicates; empty: none
	// Seq and Time (nanoseconds since 1970) are given by those who copy another stream. 0: the next, and now.
	Seq  uint64
	Time int64
	TTL  time.Duration // 0: none of its own; Never
	// Rollup says what the message takes the place of.
	Rollup Rollup
	// Replaces is a subject whose messages go when this one is stored; empty: none.
	Replaces []byte
	Expect   Expect
	Chain    *Chain // that the message belongs to; nil: none
	// Bookmark, if not nil, says which message of another stream this is a copy of.
	Bookmark *Bookmark
	// Deriver, if not nil, makes header and body of the message.
	Deriver Deriver
	// Refusals are what the front has against the message, each raised at its stage if nothing
	// before it speaks against the message.
	Refusals [Stages]error
	// Outcome is valid when the batch is settled.
	Outcome Outcome
}

// Chain joins messages of which none is stored behind one that was refused. It belongs to the stream that they are appended to.
type Chain struct{ broken bool }

// Deriver makes messages of those that they come after. It is called with the stream locked, as [Front] says.
type Deriver interface {
	// Derive gives a message its header and body when little speaks against it any more. last is the sequence of the last message with the same
	// subject, 0 if there is none, and seq its own.
	Derive(m *Message, last, seq uint64) error
	// Forget tells that a message with a subject was not stored after Derive.
	Forget(subject []byte)
}

func (m *Message) size() int { return len(m.Subject) + len(m.Header) + len(m.Body) }

// Never is the TTL of a message that does not expire, whatever the maximal age is.
const Never time.Duration = math.MaxInt64

// Rollup says which messages one takes the place of.
type Rollup uint8

// The rollups.
const (
	RollupNone      Rollup = iota
	RollupOfSubject        // of all with its subject
	RollupOfAll            // of all in the stream
)

// Expect are conditions on the stream as the message finds it. Which of them hold is said by Which.
type Expect struct {
	Which         Expectation
	Last          uint64 // the sequence of the last message
	LastOfSubject uint64 // that of the last with the same subject, 0 if there is none
	Filter        []byte // LastOfSubject is about subjects that match it instead
	LastID        []byte // the id of the last message, empty if it had none
}

// Expectation is a set of the members of [Expect].
type Expectation uint8

// The expectations.
const (
	ExpectLast Expectation = 1 << iota
	ExpectLastOfSubject
	ExpectLastID
)

// Stage is when a refusal is raised. The checks of the stream come between.
type Stage int

// The stages.
const (
	OnArrival       Stage = iota // before any check of the stream
	AfterSequences               // after the expected sequences
	AfterDuplicates              // after duplicates and the expected last id
	AfterInterest                // after messages that nobody wants have gone, and Front.Admit
	Stages
)

// Outcome is what became of a message.
type Outcome struct {
	Seq       uint64 // its own, or that of the message it is a duplicate of
	Duplicate bool
	Err       error // why it was not stored
	// The time of a message that was stored, in nanoseconds since 1970, and the sequence of the one before it with the same
	// subject, 0 if there was none.
	Time     int64
	Previous uint64
}

// Why a message is not stored.
var (
	ErrMaxMessages   = errors.New("maximum messages exceeded")
	ErrMaxBytes      = errors.New("maximum bytes exceeded")
	ErrMaxPerSubject = errors.New("maximum messages per subject exceeded")
	// ErrSequence: a given sequence is not above the last, or a bookmark not behind the one there is. The stream has had the message, so no chain breaks.
	ErrSequence = errors.New("sequence is not above the last")
	// ErrChain: another message was refused, without which this one is not to be stored.
	ErrChain = errors.New("a message that it belongs to was refused")
)

// LastSequenceError says that another sequence was expected.
type LastSequenceError struct{ Last uint64 }

func (e *LastSequenceError) Error() string { return fmt.Sprintf("wrong last sequence: %d", e.Last) }

// LastIDError says that the last message was expected to have another id.
type LastIDError struct{ Last string }

func (e *LastIDError) Error() string { return "wrong last msg ID: " + e.Last }

// Batch is messages on their way into a stream, with the memory they lie in. It belongs to the front until Append and
// from Settled on.
type Batch struct {
	Messages []Message
	// Whole: all of the messages are stored, at once, or none of them. The last one tells then why, and the others ErrChain.
	// Their sequences, times, chains and bookmarks are not looked at.
	Whole  bool
	space  []byte // what is left of the memory
	memory []byte
}

// Add copies the parts of a message into the batch. The result is valid until the next Add.
func (b *Batch) Add(subject, header, body, reply []byte) *Message {
	if n := len(b.Messages); n < cap(b.Messages) {
		b.Messages = b.Messages[:n+1] // clear since Reset
	} else {
		b.Messages = append(b.Messages, Message{})
	}
	m := &b.Messages[len(b.Messages)-1]
	m.Subject, m.Header, m.Body, m.Reply = b.Keep(subject), b.Keep(header), b.Keep(body), b.Keep(reply)
	return m
}

// Keep copies bytes into the memory of the batch; what is empty stays nil.
func (b *Batch) Keep(bytes []byte) []byte {
	if len(bytes) == 0 {
		return nil
	}
	if len(b.space) < len(bytes) {
		// Messages may lie in the old memory: it is left to them.
		b.memory = make([]byte, max(2*len(b.memory), 1<<10, len(bytes)))
		b.space = b.memory
	}
	kept := b.space[:len(bytes):len(bytes)]
	b.space = b.space[len(bytes):]
	copy(kept, bytes)
	return kept
}

// mostKept is how much memory a batch keeps for its next use.
const mostKept = 1 << 20

// Reset empties the batch for its next use.
func (b *Batch) Reset() {
	clear(b.Messages)
	b.Messages, b.Whole = b.Messages[:0], false
	if len(b.memory) > mostKept {
		b.memory = nil
	}
	b.space = b.memory
}
