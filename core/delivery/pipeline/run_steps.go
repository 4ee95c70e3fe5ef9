package pipeline

import (
	"context"
	"slices"
)

// A run works in steps, so that its memory does not grow with the product of inputs and outputs. When a stage yields,
// the items of the later inputs are postponed, and the others go on to the end of the chain. Postponed items form a
// stack: those that have come furthest go first.

// postponed are the items that wait for the inputs from where the previous group ends up to end.
type postponed struct {
	items []Item
	end   int
}

// Execute starts to run the added messages through the chain. Unless a stage yields, it finishes them all. Otherwise
// the methods that return results run further steps with ctx.
func (r *Run) Execute(ctx context.Context) {
	r.ctx = ctx
	r.end = len(r.inputs)
	r.step()
}

// Ready reports whether input n has its results, so that asking for them calls no transform.
func (r *Run) Ready(n int) bool { return n < r.done }

// Finish runs steps until input n has its results.
func (r *Run) Finish(n int) {
	for n >= r.done {
		r.resume()
	}
}

// FinishAll runs all remaining steps.
func (r *Run) FinishAll() { r.Finish(len(r.inputs) - 1) }

// Discard frees the outputs of the inputs before end, which must not be asked for again.
func (r *Run) Discard(end int) {
	if end <= r.discarded {
		return
	}
	clear(r.outputs[r.inputs[r.discarded].from:r.inputs[end-1].to])
	r.discarded = end
	r.charges.Release(end)
	if end == len(r.inputs) && r.usedCalls > 0 && r.calls[0].answer.Size() > smallOutput { // Release may be far
		r.calls, r.usedCalls = nil, 0
		clear(r.items[:cap(r.items)])
		clear(r.next[:cap(r.next)])
	}
}

func (r *Run) resume() {
	last := len(r.postponed) - 1
	r.items, r.end = r.postponed[last].items, r.postponed[last].end
	r.postponed = slices.Delete(r.postponed, last, last+1)
	r.calls, r.usedCalls = nil, 0 // their answers live as long as items refer to them
	clear(r.next[:cap(r.next)])
	r.step()
}

// step takes the items through the chain, as far as they are not postponed.
func (r *Run) step() {
	for stage := range r.chain.stages {
		if shared := r.chain.shared; shared != nil && shared.audiences[stage].varies() {
			r.stopAt(stage)
		} else if r.selectItems(stage) {
			r.runStage(r.ctx, stage)
		}
	}
	at := len(r.outputs)
	if at == 0 {
		r.outputs, r.items = r.items, r.outputs
	} else {
		r.outputs = append(r.outputs, r.items...)
	}
	for ; r.done < r.end; r.done++ {
		in := &r.inputs[r.done]
		in.from = at
		for at < len(r.outputs) && r.outputs[at].input == r.done {
			at++
		}
		in.to = at
	}
}

// postpone sets the items from index first on aside. They have passed the stages before stage, and the first of them
// begins an input.
func (r *Run) postpone(first, stage int) {
	later := slices.Clone(r.items[first:])
	for i := range later {
		later[i].firstStage = max(later[i].firstStage, stage)
	}
	r.postponed = append(r.postponed, postponed{later, r.end})
	r.end = later[0].input
	clear(r.items[first:])
	r.items = r.items[:first]
}

// firstOfInput returns the index of the first item that has the same input as item i.
func (r *Run) firstOfInput(i int) int {
	for i > 0 && r.items[i-1].input == r.items[i].input {
		i--
	}
	return i
}
