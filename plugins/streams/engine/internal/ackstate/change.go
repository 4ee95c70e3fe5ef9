package ackstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/varint"
)

// ErrCorrupt reports stored changes that cannot be decoded, or that are impossible in the state they apply to.
var ErrCorrupt = errors.New("corrupt consumer state")

// change is one transition of the state machine. To keep the encoding short, its arguments give sequences relative
// to the current state.
type change struct {
	op   op
	args [4]uint64
}

// op is the type of a change. The values are stored.
type op uint8

// The operations, with their arguments. "back" names the message at delivered.Stream minus back.
const (
	opReset        op = 1 + iota // consumer sequence, stream sequence: forget everything and start at this position
	opClock                      // ns: advance the clock
	opSelect                     // distance: select the message this far above the last selected one, or above next-1
	opSelectTo                   // distance: the selection applies up to this far above next-1
	opSkip                       // n: pass over n sequences
	opAdvance                    // n: pass over n removed sequences, and move delivered.Stream with them
	opDeliverNoAck               // n, distance: n deliveries that need no acknowledgement, the last this far ahead
	opDeliver                    // distance: first delivery of the message this far above delivered.Stream
	opDeliverNext                // n: first delivery of the next n sequences
	opRedeliver                  // n: redelivery of the first n messages in the queue
	opAck                        // back
	opAckNext                    // n: acknowledge the n unacknowledged messages above the one acknowledged last
	opAckThrough                 // back: acknowledge this message and all below, except pending dead letters
	opNak                        // back: queue for redelivery, or exhaust at the delivery limit
	opDelay                      // back, ns: redeliver after this delay
	opProgress                   // back: restart the ack wait
	opExpire                     // apply opNak to every message that is due, in sequence order
	opRewind                     // n, distance: undo the last n deliveries, lowering delivered.Stream by distance
	opRetreat                    // distance: the stream lost its end; lower delivered.Stream
	opReturn                     // back: undo the message's last delivery and put it first in the queue
	opDeadLetter                 // back, cause: await dead-lettering because exhausted (0) or terminated (1)
	opExhaust                    // back
	opQueue                      // back: queue for redelivery regardless of the delivery limit
	opRestore                    // distance above the highest entry, delivered.Consumer minus its own, ns, attempts
	opRestoreNext                // n: n more entries with consecutive sequences and the same time and attempts
	opHoldNew                    // distance: hold back the message this far above delivered.Stream
	opHold                       // back: hold back a pending message
	opDeliverHeld                // back
	opCountSkipped               // messages, failures: add to the counts of Skipped
)

// opInfo describes the encoding of an operation.
type opInfo struct {
	name     string
	args     int
	additive bool // two in a row equal one with the sums of their arguments
}

var ops = [...]opInfo{
	opReset:        {"reset", 2, false},
	opClock:        {"clock", 1, true},
	opSelect:       {"select", 1, false},
	opSelectTo:     {"select to", 1, false},
	opSkip:         {"skip", 1, true},
	opAdvance:      {"advance", 1, true},
	opDeliverNoAck: {"deliver without ack", 2, true},
	opDeliver:      {"deliver", 1, false},
	opDeliverNext:  {"deliver next", 1, true},
	opRedeliver:    {"redeliver", 1, true},
	opAck:          {"ack", 1, false},
	opAckNext:      {"ack next", 1, true},
	opAckThrough:   {"ack through", 1, false},
	opNak:          {"nak", 1, false},
	opDelay:        {"delay", 2, false},
	opProgress:     {"progress", 1, false},
	opExpire:       {"expire", 0, false},
	opRewind:       {"rewind", 2, false},
	opRetreat:      {"retreat", 1, false},
	opReturn:       {"return", 1, false},
	opDeadLetter:   {"dead letter", 2, false},
	opExhaust:      {"exhaust", 1, false},
	opQueue:        {"queue", 1, false},
	opRestore:      {"restore", 4, false},
	opRestoreNext:  {"restore next", 1, true},
	opHoldNew:      {"hold new", 1, false},
	opHold:         {"hold", 1, false},
	opDeliverHeld:  {"deliver held", 1, false},
	opCountSkipped: {"count skipped", 2, true},
}

// maxRun is the most messages that one change may deliver or restore, so that a corrupt change cannot exhaust memory.
const maxRun = 4096

func newChange(op op, args ...uint64) change {
	c := change{op: op}
	copy(c.args[:], args)
	return c
}

// String formats the change for error messages.
func (c change) String() string {
	if int(c.op) >= len(ops) {
		return fmt.Sprintf("operation %d", c.op)
	}
	return fmt.Sprint(ops[c.op].name, " ", c.args[:ops[c.op].args])
}

// Changes encodes a list of changes: for each, one byte for the operation and its arguments as varints. It merges
// consecutive additive changes. The zero value is empty.
type Changes struct {
	encoded []byte
	last    change // held back, so that the next change can be merged into it
}

func (c *Changes) put(op op, args ...uint64) { c.add(newChange(op, args...)) }

func (c *Changes) add(next change) {
	info := ops[next.op]
	if info.additive && c.last.op == next.op && c.last.args[0]+next.args[0] <= maxRun {
		for i := range info.args {
			c.last.args[i] += next.args[i]
		}
		return
	}
	c.flush()
	c.last = next
}

func (c *Changes) flush() {
	if c.last.op == 0 {
		return
	}
	c.encoded = append(c.encoded, byte(c.last.op))
	for _, arg := range c.last.args[:ops[c.last.op].args] {
		c.encoded = binary.AppendUvarint(c.encoded, arg)
	}
	c.last = change{}
}

// Empty reports whether there are no changes.
func (c *Changes) Empty() bool { return c.last.op == 0 && len(c.encoded) == 0 }

// Reset discards the changes and keeps the memory.
func (c *Changes) Reset() { c.encoded, c.last = c.encoded[:0], change{} }

// Bytes returns the encoded changes. They are valid until Reset.
func (c *Changes) Bytes() []byte {
	c.flush()
	return c.encoded
}

// decodeChanges calls visit for each encoded change, and stops at the first error.
func decodeChanges(encoded []byte, visit func(change) error) error {
	for r := varint.NewReader(encoded); len(r.Rest()) > 0; {
		c := change{op: op(r.Byte())}
		if c.op == 0 || int(c.op) >= len(ops) {
			return fmt.Errorf("%w: unknown operation %d", ErrCorrupt, c.op)
		}
		for i := range ops[c.op].args {
			c.args[i] = r.Uint()
		}
		if r.Failed() {
			return fmt.Errorf("%w: truncated %q change", ErrCorrupt, ops[c.op].name)
		}
		if err := visit(c); err != nil {
			return err
		}
	}
	return nil
}

// IsSnapshot reports whether encoded changes replace the whole state.
func IsSnapshot(encoded []byte) bool { return len(encoded) > 0 && op(encoded[0]) == opReset }

// Describe formats encoded changes, one per line, for diagnostics.
func Describe(encoded []byte) string {
	var text strings.Builder
	err := decodeChanges(encoded, func(c change) error {
		fmt.Fprintln(&text, c)
		return nil
	})
	if err != nil {
		fmt.Fprintln(&text, err)
	}
	return text.String()
}

// AppendSection adds one consumer's encoded changes to a record of the consumer log. A record is a list of sections,
// each a consumer ID and length-prefixed changes.
func AppendSection(record []byte, consumerID uint64, encoded []byte) []byte {
	return varint.AppendPrefixed(binary.AppendUvarint(record, consumerID), encoded)
}

// ReadSections calls visit for each section of a record of the consumer log, and stops at the first error.
func ReadSections(record []byte, visit func(consumerID uint64, encoded []byte) error) error {
	for r := varint.NewReader(record); len(r.Rest()) > 0; {
		consumerID, encoded := r.Uint(), r.Prefixed()
		if r.Failed() {
			return fmt.Errorf("%w: truncated record", ErrCorrupt)
		}
		if err := visit(consumerID, encoded); err != nil {
			return err
		}
	}
	return nil
}
