package replica_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// reporter receives the findings of a history.
type reporter interface {
	Violate(format string, args ...any)
}

// history records what the clients of a simulation have seen, and checks it.
type history struct {
	reporter
	clock atomic.Int64

	mu           sync.Mutex
	messages     map[uint64]string // all that a client was shown, by sequence
	sequences    map[string]uint64 // of the messages that have an ID
	cas          []casOp
	position     uint64         // consumer sequence of the last delivery
	attempts     map[uint64]int // of each message's last delivery
	acknowledged map[uint64]bool
	confirmedAck map[uint64]bool
}

func newHistory(r reporter) *history {
	return &history{
		reporter: r, messages: map[uint64]string{}, sequences: map[string]uint64{}, attempts: map[uint64]int{},
		acknowledged: map[uint64]bool{}, confirmedAck: map[uint64]bool{},
	}
}

// now returns a logical time, since many things happen at the same virtual one.
func (h *history) now() int64 { return h.clock.Add(1) }

// observed records that a client was shown a message, which must therefore be committed.
func (h *history) observed(seq uint64, subject, body []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.observedLocked(seq, describe(subject, body))
}

func (h *history) observedLocked(seq uint64, text string) {
	if before, seen := h.messages[seq]; seen && before != text {
		h.Violate("sequence %d stood for %q and for %q", seq, before, text)
	}
	h.messages[seq] = text
	if !strings.HasPrefix(text, "log.") {
		return
	}
	if before, seen := h.sequences[text]; seen && before != seq {
		h.Violate("%q was stored twice, as %d and as %d", text, before, seq)
	}
	h.sequences[text] = seq
}

// delivered records a delivery to the consumer's only client.
func (h *history) delivered(d *engine.Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.observedLocked(d.Seq, describe(d.Subject, d.Payload))
	switch {
	case h.confirmedAck[d.Seq]:
		h.Violate("message %d was delivered after its confirmed acknowledgement", d.Seq)
	case d.Position <= h.position:
		h.Violate("consumer sequence %d came after %d", d.Position, h.position)
	case d.Attempts <= h.attempts[d.Seq]:
		h.Violate("delivery %d of message %d came after delivery %d", d.Attempts, d.Seq, h.attempts[d.Seq])
	}
	h.position, h.attempts[d.Seq] = d.Position, d.Attempts
}

func (h *history) acknowledging(seq uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acknowledged[seq] = true
}

func (h *history) confirmed(seq uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmedAck[seq] = true
}

// casOp is a publish that expects a last sequence of its subject, as a key-value create or update does.
type casOp struct {
	client     int
	key        string
	expect     uint64
	seq        uint64 // that it has if it is committed; 0 if the server rejected it
	outcome    engine.Outcome
	call, done int64
}

func (h *history) addCAS(op casOp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cas = append(h.cas, op)
}

// casModel is one key, whose state is the sequence of its last message.
var casModel = porcupine.Model{
	Init: func() any { return uint64(0) },
	Step: func(state, input, _ any) (bool, any) {
		last, op := state.(uint64), input.(casOp)
		if wrong, rejected := errors.AsType[*engine.LastSequenceError](op.outcome.Err); rejected {
			return last != op.expect && last == wrong.Last, last
		}
		if last == op.expect && op.seq > last {
			return true, op.seq
		}
		return op.outcome.Err != nil, last // an unanswered call may have had no effect
	},
}

// check compares the history with the stream's final messages, after the consumer has finished.
func (h *history) check(final map[uint64]string, retention engine.Retention) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := map[string]uint64{"kv.0": 0, "kv.1": 0}
	for seq, text := range final {
		h.observedLocked(seq, text)
		if subject, _, _ := strings.Cut(text, " "); strings.HasPrefix(subject, "kv.") {
			last[subject] = max(last[subject], seq)
		}
	}
	for text, seq := range h.sequences {
		switch _, stored := final[seq]; {
		case !h.acknowledged[seq]:
			h.Violate("the consumer has skipped message %d, %q", seq, text)
		case retention == engine.Limits && !stored:
			h.Violate("message %d, %q, is lost", seq, text)
		case retention == engine.WorkQueue && stored:
			h.Violate("message %d, %q, is still in the work queue", seq, text)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(last)) {
		// The final value counts as an update that was rejected with it.
		read := casOp{key: key, expect: math.MaxUint64, call: h.now(), done: h.now()}
		read.outcome.Err = &engine.LastSequenceError{Last: last[key]}
		h.checkKeyLocked(key, append(slices.Clone(h.cas), read))
	}
}

func (h *history) checkKeyLocked(key string, all []casOp) {
	var ops []porcupine.Operation
	var lines []string
	for _, op := range all {
		err := op.outcome.Err
		_, rejected := errors.AsType[*engine.LastSequenceError](err)
		if op.key != key || err != nil && !rejected && (!isUnknown(err) || op.seq == 0) {
			continue // it has had no effect, and says nothing about the key
		}
		if isUnknown(err) {
			op.done = math.MaxInt64
		}
		ops = append(ops, porcupine.Operation{ClientId: op.client, Input: op, Call: op.call, Return: op.done})
		lines = append(lines, fmt.Sprintf("%d to %d: expect %d, store as %d: %v",
			op.call, op.done, op.expect, op.seq, err))
	}
	if !porcupine.CheckOperations(casModel, ops) {
		h.Violate("the updates of %s are not linearizable:\n%s", key, strings.Join(lines, "\n"))
	}
}

type findings []string

func (f *findings) Violate(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

func TestHistoryCheckFindsAnomalies(t *testing.T) {
	t.Parallel()
	deliver := func(h *history, position uint64, attempts int) {
		d := engine.Delivery{Position: position, Attempts: attempts}
		d.Seq, d.Subject, d.Payload = 1, []byte("log.a"), []byte("x")
		h.delivered(&d)
	}
	update := func(h *history, expect, seq uint64, err error) {
		outcome := engine.Outcome{Err: err}
		h.addCAS(casOp{key: "kv.0", expect: expect, seq: seq, outcome: outcome, call: h.now(), done: h.now()})
	}
	for want, anomaly := range map[string]func(*history){
		"":                    func(h *history) { update(h, 2, 3, errNoAnswer) },
		"stood for":           func(h *history) { h.observed(2, []byte("kv.0"), []byte("uncommitted")) },
		"stored twice":        func(h *history) { h.observed(9, []byte("log.a"), []byte("x")) },
		"has skipped":         func(h *history) { h.observed(9, []byte("log.b"), nil) },
		"is lost":             func(h *history) { h.observed(9, []byte("log.b"), nil); h.acknowledging(9) },
		"after its confirmed": func(h *history) { h.confirmed(1); deliver(h, 2, 2) },
		"consumer sequence":   func(h *history) { deliver(h, 1, 2) },
		"came after delivery": func(h *history) { deliver(h, 2, 1) },
		"updates of kv.0":     func(h *history) { update(h, 2, 3, nil) },
		"not linearizable":    func(h *history) { update(h, 2, 0, &engine.LastSequenceError{}) },
	} {
		var found findings
		h := newHistory(&found)
		deliver(h, 1, 1)
		h.acknowledging(1)
		update(h, 0, 2, nil)
		anomaly(h)
		h.check(map[uint64]string{1: "log.a x", 2: "kv.0 y"}, engine.Limits)
		if got := strings.Join(found, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("found %q, want %q", got, want)
		}
	}
}
