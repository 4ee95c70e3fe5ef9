package pipeline

import (
	"iter"
	"slices"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// Result is what a run has made of one input.
type Result struct {
	// Outputs are valid until the next result. There are none if the input was dropped or rejected.
	Outputs []transform.Message
	// Stage is the transform that has rejected the message or a part of it, or "".
	Stage string
	rejection.Cause
	// Failed means that the rejection is for lack of a result, or of memory for it. On the hook deliver, any obstacle
	// is such a rejection, so that no reader of stored messages passes over the message.
	Failed bool
	// Obstacle says what has stopped the message, or a part of it, without judging it.
	Obstacle ObstacleKind
	// Drop says how the message, or parts of it, were dropped.
	Drop Drop
	// Refusal is set if the budget has no memory for the outputs.
	Refusal error
	// Charged is the number of bytes that the lease has taken for the outputs.
	Charged int64
	// Full says that the outputs so far exceed their inputs by StepBytes. A caller that keeps them should pause.
	Full bool
}

// Results yields the result for each of the added messages, which are inputs, and frees the outputs in steps.
//
// A caller that keeps copies of the outputs passes a lease. If the account pays for a stage, the lease takes the
// memory by which the copies exceed their inputs, unless that is little.
func (r *Run) Results(inputs []transform.Message, lease *budget.Lease) iter.Seq2[int, Result] {
	return func(yield func(int, Result) bool) {
		var outputs []transform.Message
		var grown int64
		for n := range inputs {
			if !r.Ready(n) {
				r.Discard(n)
			}
			outputs = r.appendOutputs(outputs[:0], n, inputs[n].Subject)
			in := &r.inputs[n]
			result := Result{Outputs: outputs, Stage: in.first.By, Cause: in.first.Cause, Failed: in.failed}
			result.Drop = in.drop
			result.Obstacle = in.obstacle.Kind
			if o := in.obstacle; o.Kind != NoObstacle && r.chain.Hook == transform.OnDeliver {
				result = Result{Stage: o.By, Cause: o.Cause, Failed: true, Obstacle: o.Kind}
			}
			growth := max(messagesSize(outputs)-messagesSize(inputs[n:n+1]), 0)
			grown += growth
			if growth > 0 && grown > smallOutput && lease != nil {
				r.chargeCopies(&result, growth, lease)
			}
			result.Full = grown >= StepBytes
			if !yield(n, result) {
				return
			}
		}
	}
}

// appendOutputs appends the outputs of input n. They have the given subject unless a stage has changed it.
func (r *Run) appendOutputs(to []transform.Message, n int, subject []byte) []transform.Message {
	for _, item := range r.Outputs(n) {
		if item.Changed&transform.Subject == 0 {
			item.Subject = subject
		}
		to = append(to, item.Message)
	}
	return to
}

// chargeCopies takes memory for the copies of a result, or makes that a failure of the first stage that is paid for.
func (r *Run) chargeCopies(result *Result, bytes int64, lease *budget.Lease) {
	i := slices.IndexFunc(r.chain.stages, func(s Stage) bool {
		tenant, payer := s.Tenant()
		return payer != nil && (tenant == r.chain.Account || tenant == "")
	})
	if i < 0 {
		return
	}
	err := lease.Take(bytes)
	if err != nil {
		cause := rejection.Unavailable.Because(err.Error())
		*result = Result{Stage: r.chain.stages[i].Name, Cause: cause, Failed: true, Obstacle: Outage, Refusal: err}
		return
	}
	result.Charged = bytes
}
