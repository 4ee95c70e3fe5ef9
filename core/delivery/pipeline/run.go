package pipeline

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// ErrTimeout is reported for a transform that did not return in time.
var ErrTimeout = errors.New("no answer in time")

// Owner supplies the limits of a run and receives its errors.
type Owner interface {
	// MaxPayload returns the limit in bytes for header and payload of a changed message, negative for none.
	MaxPayload() int64
	// Wait is called before a blocking call with that many bytes of messages, and done after it. The call is
	// abandoned when ctx ends. An error fails the call without making it.
	Wait(bytes int64) (ctx context.Context, done func(), err error)
	// Report receives failures that the transform cannot log itself.
	Report(stage string, err error)
}

// Scheduler shares a processor between a [Run] and other work.
type Scheduler interface {
	// BeginCall precedes each call that does not block. It returns when the call should yield, or zero.
	BeginCall() time.Time
}

// Run takes messages through a chain. It belongs to one goroutine, and its outputs are valid until Discard or
// Release.
type Run struct {
	chain *Chain
	owner Owner
	trace Recorder // nil unless a message is traced
	// scheduler is nil unless the run shares its processor with other connections.
	scheduler Scheduler
	tracing   Tracing

	publisher *transform.Identity // of the messages that are added next

	inputs    []input
	items     []Item
	next      []Item // the items after the current stage
	selected  []int  // indexes of the items that the current stage applies to
	calls     []*call
	usedCalls int

	ctx       context.Context // of Execute
	outputs   []Item          // of the inputs before done
	postponed []postponed
	charges   Charges
	// The inputs before discarded are freed, those before done have results, and those before end are in this step.
	discarded, done, end int
}

// input is the state of one added message.
type input struct {
	publisher           *transform.Identity // nil if unknown
	maxOutputs, outputs int
	attempts            fmt.Stringer // see SetAttempts
	repeated            bool         // see MarkRepeated
	rejected            bool
	failed              bool // a rejection is the failure policy's, and not a transform's verdict
	first               rejection.Rejection
	drop                Drop
	from, to            int // its range in outputs

	obstacle              Obstacle
	rejectedForSubscriber bool // the stage of the first rejection reads the subscriber
}

// Item is a message inside a run, or one of its outputs.
type Item struct {
	transform.Message
	// Changed is the parts that differ from the original message.
	Changed transform.Parts

	input      int
	firstStage int
	stagesLeft int            // by a shared run, at the end of the chain
	others     *otherSubjects // nil if stages select it only by its own subject
}

var runs = sync.Pool{New: func() any { return new(Run) }}

// NewRun starts a run on a chain.
func NewRun(c *Chain, owner Owner) *Run {
	r := runs.Get().(*Run)
	r.chain, r.owner = c, owner
	return r
}

// Trace makes the run pass every result to record.
func (r *Run) Trace(record Recorder) { r.trace = record }

// SetScheduler makes the run's calls yield to other work.
func (r *Run) SetScheduler(s Scheduler) { r.scheduler = s }

// Release ends the run.
func (r *Run) Release() {
	clear(r.items)
	clear(r.next)
	clear(r.inputs)
	clear(r.outputs)
	r.charges.Release(len(r.inputs))
	for _, c := range r.calls[:r.usedCalls] {
		Recycle(&c.answer)
	}
	*r = Run{
		inputs: r.inputs[:0], items: r.items[:0], next: r.next[:0], outputs: r.outputs[:0], selected: r.selected[:0],
		calls: r.calls,
	}
	runs.Put(r)
}

// SetPublisher sets the publisher of the messages that are added from now on. Nil means unknown.
func (r *Run) SetPublisher(p *transform.Identity) { r.publisher = p }

// MarkRepeated says that an input is the retry of a rejected message. Its rejection is not copied again.
func (r *Run) MarkRepeated(input int) { r.inputs[input].repeated = true }

// SetAttempts gives an input what all attempts to store it have in common. A retry then repeats no publication.
func (r *Run) SetAttempts(input int, attempts fmt.Stringer) { r.inputs[input].attempts = attempts }

// Add adds a message and returns its index. changed is the parts that earlier transforms changed, and firstStage the
// index at which it enters the chain; see [Chain.Resolve].
func (r *Run) Add(m transform.Message, changed transform.Parts, firstStage, maxOutputs int) int {
	n := len(r.inputs)
	r.inputs = append(r.inputs, input{publisher: r.publisher, maxOutputs: maxOutputs, outputs: 1})
	others := r.chain.otherSubjectsOf(&m)
	r.items = append(r.items, Item{Message: m, Changed: changed, input: n, firstStage: firstStage, others: others})
	return n
}

// Outputs returns the messages that input n became. There are none if it was dropped, or any part rejected.
func (r *Run) Outputs(n int) []Item {
	in := r.finished(n)
	if in.rejected {
		return nil
	}
	return r.outputs[in.from:in.to]
}

// Rejection reports whether a stage rejected input n or a message made of it.
func (r *Run) Rejection(n int) (first rejection.Rejection, rejected bool) {
	in := r.finished(n)
	return in.first, in.rejected
}

// Failed reports whether input n, or a message made of it, was rejected because a stage had no result for it.
func (r *Run) Failed(n int) bool { return r.finished(n).failed }

// Split reports whether input n became several messages, even if only one of them is left.
func (r *Run) Split(n int) bool { return r.finished(n).outputs > 1 }

func (r *Run) finished(n int) *input {
	r.Finish(n)
	return &r.inputs[n]
}

// selectItems finds the items that a stage applies to, and reports whether there are any.
func (r *Run) selectItems(stage int) bool {
	s, c := &r.chain.stages[stage], r.chain
	r.selected = r.selected[:0]
	var last []byte // subjects tend to repeat
	applies := false
	for i := range r.items {
		item := &r.items[i]
		if item.firstStage > stage {
			continue
		}
		if last == nil || string(last) != string(item.Subject) {
			last, applies = item.Subject, s.Concerns(c.Account, c.Connection, item.Subject)
		}
		if applies || item.others != nil && c.otherSubject(s, item) != nil {
			r.selected = append(r.selected, i)
		}
	}
	return len(r.selected) > 0
}

// runStage replaces the selected items with the stage's results. If the stage yields, or its output grows large, it
// postpones the inputs that it has not begun.
func (r *Run) runStage(ctx context.Context, stage int) {
	s := &r.chain.stages[stage]
	copied := 0 // items already handled or moved to next
	size, full := 0, false
	for selected := r.selected; len(selected) > 0; {
		batch := selected
		if full {
			batch = r.ofInput(selected, r.items[copied-1].input)
		}
		if len(batch) == 0 {
			r.postpone(r.firstOfInput(selected[0]), stage)
			break
		}
		n := 1
		var answer *transform.Answer
		if s.Dependence == transform.OnMessage {
			answer, n = r.callStage(ctx, s, batch[:r.batchSize(s, batch)])
		} else {
			answer = r.chain.cachedAnswer(ctx, stage, r.presentedSubject(s, batch[0]))
		}
		if answer.Publishes() {
			r.publish(s, selected[:n], answer)
		}
		size += answer.Size()
		full = full || answer.Yielded() || size >= StepBytes
		for i, j := range selected[:n] {
			r.next = append(r.next, r.items[copied:j]...)
			copied = j + 1
			if s.Dependence == transform.OnMessage {
				r.apply(s, &r.items[j], answer.Result(i, 0))
			} else {
				r.apply(s, &r.items[j], r.subjectResult(ctx, stage, r.presentedSubject(s, j), answer))
			}
		}
		selected = selected[n:]
	}
	r.next = append(r.next, r.items[copied:]...)
	r.items, r.next = r.next, r.items[:0]
}

// presentedSubject returns the subject under which a stage sees an item.
func (r *Run) presentedSubject(s *Stage, item int) []byte {
	return r.chain.presented(s, &r.items[item]).Subject
}

// ofInput returns the leading selected items that belong to an input.
func (r *Run) ofInput(selected []int, input int) []int {
	n := 0
	for n < len(selected) && r.items[selected[n]].input == input {
		n++
	}
	return selected[:n]
}

// batchSize returns how many of the selected items, from the first on, a stage gets in one call.
func (r *Run) batchSize(s *Stage, selected []int) int {
	n := min(len(selected), MaxBatch)
	markers := r.isMarker(selected[0])
	byPublisher := s.Reads&transform.Publisher != 0
	for i := 1; i < n; i++ {
		if r.isMarker(selected[i]) != markers ||
			byPublisher && r.publisherOf(selected[i]) != r.publisherOf(selected[0]) {
			return i
		}
	}
	return n
}

func (r *Run) publisherOf(item int) *transform.Identity {
	return r.inputs[r.items[item].input].publisher
}

// callStage calls a transform that depends on whole messages. n is how many of the items it has dealt with.
func (r *Run) callStage(ctx context.Context, stage *Stage, items []int) (answer *transform.Answer, n int) {
	s := stage
	if r.isMarker(items[0]) {
		s = s.ForMarkers()
	}
	if r.onlyTraces() {
		s = s.ForTraces(r.tracing)
	}
	if r.usedCalls == len(r.calls) {
		r.calls = append(r.calls, new(call))
	}
	c := r.calls[r.usedCalls]
	BeginStep(&c.answer)
	s.ResetBatch(&c.batch, &r.chain.HookPoint)
	if s.Reads&transform.Publisher != 0 {
		c.batch.Publisher = r.publisherOf(items[0])
	}
	for _, j := range items {
		m := r.chain.presented(s, &r.items[j])
		c.batch.Messages = append(c.batch.Messages, m.Only(s.Reads))
	}
	var policy *WaitPolicy
	if s.Timeout > 0 {
		policy = waitPolicyOf(ctx)
		waitCtx, done, err := r.beginWait(policy, s.Name, c.size())
		if err != nil && len(items) > 1 { // there may be room for one message
			clear(c.batch.Messages)
			return r.callStage(ctx, stage, items[:1])
		}
		if err != nil {
			r.owner.Report(s.Name, err)
			return &c.answer, len(items)
		}
		defer done()
		ctx = policy.callContext(waitCtx, &r.chain.timeouts)
	} else if r.scheduler != nil {
		c.answer.SetLimit(StepBytes, r.scheduler.BeginCall())
	}
	if !s.invoke(ctx, c) {
		r.calls[r.usedCalls] = new(call)
		if ctx.Err() == nil {
			r.owner.Report(s.Name, ErrTimeout)
		}
		timedOut := new(transform.Answer)
		FailRest(timedOut, len(items), TimedOut)
		return timedOut, len(items)
	}
	n = Handled(&c.answer, len(items))
	if policy != nil && n < len(items) {
		policy.yields.Add(1)
	}
	err := s.ChargeOutput(&r.charges, r.items[items[n-1]].input+1, c.batch.Messages[:n], &c.answer)
	if err != nil {
		r.owner.Report(s.Name, err)
	}
	clear(c.batch.Messages)
	r.usedCalls++
	return &c.answer, n
}

// beginWait is [Owner.Wait] in a turn of the sender. p may be nil.
func (r *Run) beginWait(p *WaitPolicy, stage string, bytes int64) (ctx context.Context, done func(), err error) {
	endTurn := p.awaitTurn(stage)
	ctx, endWait, err := r.owner.Wait(bytes)
	if err != nil {
		endTurn()
		return nil, nil, err
	}
	return ctx, func() {
		endWait()
		endTurn()
	}, nil
}

// subjectResult picks one of the weighted results in a stage's answer for a subject.
func (r *Run) subjectResult(ctx context.Context, stage int, subject []byte, a *transform.Answer) transform.Result {
	choice := 0
	if n := a.Alternatives(0); n > 1 {
		share := rand.IntN(transform.Whole)
		for choice < n-1 && share >= a.Result(0, choice).Share {
			share -= a.Result(0, choice).Share
			choice++
		}
	}
	if result := a.Result(0, choice); !result.Once {
		return result
	}
	if a = r.chain.stages[stage].CallSubject(ctx, &r.chain.HookPoint, subject); choice < a.Alternatives(0) {
		return a.Result(0, choice)
	}
	return transform.Result{}
}

// apply appends to next what a result makes of an item.
func (r *Run) apply(s *Stage, item *Item, result transform.Result) {
	if r.trace != nil {
		r.trace(s, item.Message, result)
	}
	switch result.Verdict {
	case transform.Unchanged:
		r.next = append(r.next, *item)
	case transform.Replaced:
		r.replace(s, item, result)
	case transform.Dropped:
		r.inputs[item.input].drop.Merge(Drop{Kind: s.VerdictDrop(), By: s})
		r.noteRateLimit(s, item, &result)
	case transform.Rejected:
		r.reject(s, item, CauseOf(&result))
		r.noteRateLimit(s, item, &result)
	default:
		r.fail(s, item, CauseOf(&result))
	}
}

func (r *Run) replace(s *Stage, item *Item, result transform.Result) {
	in := &r.inputs[item.input]
	if result.Messages > 1 && in.outputs+result.Messages-1 > in.maxOutputs {
		r.owner.Report(s.Name, fmt.Errorf("a message on %q becomes more than %d", item.Subject, MaxOutputs))
		r.fail(s, item, TooManyParts)
		return
	}
	limit := r.owner.MaxPayload()
	if IsOversizedSplit(&result, item.Message, limit) {
		r.owner.Report(s.Name, errors.New(OversizedSplit.Reason))
		r.fail(s, item, OversizedSplit)
		return
	}
	in.outputs += result.Messages - 1
	first := len(r.next)
	for n := range result.Messages {
		next := *item
		next.Message = result.Message(n, item.Message)
		next.Changed |= result.Changes(n)
		if result.Changes(n)&transform.Header != 0 {
			next.Header = s.KeepConditions(item.Header, next.Header, result.Messages)
			next.Header = KeepMarks(item.Header, next.Header)
			if s.Hook != transform.OnDeliver {
				next.Header = origin.Keep(item.Header, next.Header)
			}
		}
		if result.Changes(n)&transform.Subject != 0 && r.chain.otherSubject(s, item) != nil {
			keepOwnSubject(item, &next)
		}
		if size := len(next.Header) + len(next.Payload); limit >= 0 && int64(size) > limit {
			r.owner.Report(s.Name, fmt.Errorf("a message of %d bytes exceeds the maximum payload", size))
			r.fail(s, item, ExcessOutput)
			continue
		}
		r.next = append(r.next, next)
	}
	if result.Messages > 1 {
		r.chain.confineExpectations(item, r.next[first:])
	}
}

// fail applies the stage's failure policy.
func (r *Run) fail(s *Stage, item *Item, cause rejection.Cause) {
	if s.Failure != transform.Unchanged {
		r.noteFailure(s, item, cause)
	}
	switch s.Failure {
	case transform.Unchanged:
		r.next = append(r.next, *item)
	case transform.Rejected:
		r.inputs[item.input].failed = true
		r.reject(s, item, cause)
	default:
		r.inputs[item.input].drop.Merge(Drop{Kind: FailureDrop, By: s})
	}
}

func (r *Run) reject(s *Stage, item *Item, cause rejection.Cause) {
	if s.Rejected != nil && !IsRejectCopy(item.Header) && !r.inputs[item.input].repeated {
		s.Rejected(r.chain.Account, r.chain.presented(s, item), cause.Reason)
	}
	if in := &r.inputs[item.input]; !in.rejected {
		in.rejected = true
		in.first = cause.At(s.Name)
		in.rejectedForSubscriber = s.Reads&transform.Subscriber != 0
	}
}
