package split

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/internal/base/header"
)

// Tally turns the outcomes of a split message into one response: a failure if there is one, and otherwise the
// acknowledgement of the first stream. If an outcome is missing, there is no response. It is safe for concurrent use.
type Tally struct {
	required int // streams that must respond

	mu       sync.Mutex // guards the fields below
	expected int        // outcomes that have been asked for
	waiting  int        // those that are missing, and one more until all have been asked for
	streams  int        // that have responded
	best     *Outcome
}

// Outcome is the response of one stream or server.
type Outcome struct {
	To          any // where the caller sends it, if it is chosen
	Block, Body []byte
	rank        int // the lowest is chosen
}

// failureRank is below that of every acknowledgement.
const failureRank = 0

// dropRank returns the rank of a [NoAck] outcome, which is above that of every acknowledgement.
func dropRank(body []byte) int {
	switch {
	case string(body) == NoAnswer:
		return math.MaxInt - 2
	case isError(body): // an acknowledgement for the other parts would report a false success
		return math.MaxInt - 1
	}
	return math.MaxInt
}

// Outranks reports whether the answer for one dropped part takes precedence over that for another.
func Outranks(answer, other []byte) bool { return dropRank(answer) < dropRank(other) }

func isError(body []byte) bool { return bytes.HasPrefix(body, []byte(`{"error"`)) }

// NewTally returns the tally of a message for which so many streams must respond. Once all outcomes have been asked
// for, call Take with nil.
func NewTally(required int) *Tally { return &Tally{required: required, waiting: 1} }

func failedOutcome(to any, reason string) *Outcome {
	const format = `{"error":{"code":503,"err_code":10077,"description":"a split message has failed: %s"}}`
	return &Outcome{rank: failureRank, To: to, Body: fmt.Appendf(nil, format, reason)}
}

// Fail records that a stream or server does not get the message.
func (t *Tally) Fail(to any, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.best = failedOutcome(to, reason)
}

// Dropped records the answer for parts that were dropped on their way to streams, or [NoAnswer]. It must precede all
// other calls.
func (t *Tally) Dropped(to any, answer []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.best = &Outcome{rank: dropRank(answer), To: to, Block: []byte(NoAck), Body: answer}
}

// Expect returns a further outcome, to be read and taken.
func (t *Tally) Expect(to any) *Outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting++
	t.expected++
	return &Outcome{rank: t.expected, To: to}
}

// Read copies a response, and returns how many streams it stands for. A peer's body begins with that and a space.
func (o *Outcome) Read(block, body []byte, fromPeer bool) (streams int) {
	streams = 1
	o.Block = bytes.Clone(block)
	o.Body = bytes.Clone(body)
	if fromPeer {
		count, rest, _ := bytes.Cut(o.Body, []byte{' '})
		streams, _ = strconv.Atoi(string(count)) // anything else stands for none
		o.Body = rest
	}
	switch {
	case string(o.Block) == NoAck:
		o.rank = dropRank(o.Body)
	case len(o.Block) > 0, isError(o.Body):
		o.rank = failureRank
	}
	return streams
}

// Take counts the outcome of some streams, which may be nil, and reports whether it was the last.
func (t *Tally) Take(o *Outcome, streams int) (complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	answers := o != nil && (string(o.Block) != NoAck || len(o.Body) > 0)
	if answers && (t.best == nil || o.rank < t.best.rank) {
		t.best = o
	}
	t.streams += streams
	t.waiting--
	return t.waiting == 0
}

// Result returns the response of a complete tally, and the number of streams that have responded. The response is nil
// if no stream acknowledges.
func (t *Tally) Result() (response *Outcome, streams int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.best != nil && t.best.rank != failureRank && t.streams < t.required {
		return failedOutcome(t.best.To, "the stream for one of its parts is not available"), t.streams
	}
	return t.best, t.streams
}

// ControlsStorage reports whether a header block has a field that a stream must apply once for all parts.
func ControlsStorage(block []byte) bool {
	for name := range header.Fields(block) {
		if header.HasPrefix(name, "Nats-Msg-Id", "Nats-Expected-Last-", "Nats-Rollup", "Nats-Batch-", "Nats-Schedule") {
			return true
		}
	}
	return false
}
