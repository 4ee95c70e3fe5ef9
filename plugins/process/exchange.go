package process

import (
	"context"
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// exchange is the consecutive batches of one request to a transformer, and their answers.
type exchange struct {
	batches []*transform.Batch
	answers []*transform.Answer
	// last is the index of the last batch that has been dealt with, to which an error belongs. If there is no response,
	// that is the first.
	last int
}

func exchangeOf(batch *transform.Batch, answer *transform.Answer) *exchange {
	return &exchange{batches: []*transform.Batch{batch}, answers: []*transform.Answer{answer}}
}

// keepFirstBatch leaves the other batches to a later request.
func (e *exchange) keepFirstBatch() {
	e.batches = e.batches[:1]
	e.answers = e.answers[:1]
}

// appendRequest appends a frame for each batch.
func (e *exchange) appendRequest(b []byte) []byte {
	for _, batch := range e.batches {
		b = frame.AppendBatch(b, batch)
	}
	return b
}

// read decodes the frames of a response, up to the first that fails or is incomplete. If the response is late, its
// last frame is the cause, since a plugin begins no batch near the deadline. That frame is not used.
func (e *exchange) read(response []byte, late bool) error {
	var reader frame.AnswerReader
	for i, answer := range e.answers {
		e.last = i
		first, rest := frame.Cut(response)
		isLast := len(rest) == 0 || i == len(e.answers)-1
		if isLast && late {
			return errLate
		}
		err := reader.Read(first, answer)
		if err != nil || isLast || answer.Answered() != len(e.batches[i].Messages) {
			return err
		}
		response = rest
	}
	return nil
}

// acceptsBatches reads from a transform's response to Open whether a request may have several batches.
func acceptsBatches(opening []byte) bool {
	var stated struct {
		Batches bool `json:"batches"`
	}
	err := json.Unmarshal(opening, &stated)
	return err == nil && stated.Batches
}

// Coalesces reports whether the plugin that got the latest request accepts several batches in one.
func (t *transformer) Coalesces() bool { return t.coalesces.Load() }

// TransformBatches is TransformWithin for consecutive batches of one source, in one request. It returns how many it has
// dealt with, and the error of the last of those. A crash or a hang counts against the first batch.
//
// The request gets a quarter more time. A plugin begins batches only in the first sixteenth of it, so each has at least
// the timeout.
func (t *transformer) TransformBatches(
	ctx context.Context, timeout time.Duration, batches []*transform.Batch, answers []*transform.Answer,
) (handled int, err error) {
	if len(batches) == 1 {
		return 1, t.TransformWithin(ctx, timeout, batches[0], answers[0])
	}
	e := &exchange{batches: batches, answers: answers}
	lost, err := t.askWithin(ctx, timeout+timeout/4, e)
	return e.last + 1, t.handleFailure(ctx, timeout, batches[e.last], answers[e.last], lost, err)
}
