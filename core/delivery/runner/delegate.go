package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// A Delegate reads and publishes for the users of one account, under the transforms that apply to their own gets and
// publishes. A service needs one to get stored messages that transforms select.
//
// The user's permissions are checked where its request enters the cluster, since no other server knows them.
type Delegate struct {
	runner   *Runner
	account  string
	retry    Retry // of the message that it admits; may be nil
	fixed    bool  // it runs pipeline, even if that is nil, instead of the current one
	pipeline *pipeline.Pipeline
}

// Delegate returns the delegate of an account.
func (r *Runner) Delegate(account string) Delegate {
	return Delegate{runner: r, account: account}
}

// In returns the delegate that runs the transforms of p, which may be nil. The caller holds p while it uses the result.
func (g Delegate) In(p *pipeline.Pipeline) Delegate {
	g.fixed = true
	g.pipeline = p
	return g
}

// acquire returns a reference to the pipeline that the delegate runs, or nil.
func (g Delegate) acquire() *pipeline.Pipeline {
	if !g.fixed {
		return g.runner.Acquire()
	}
	if g.pipeline != nil {
		g.pipeline.Acquire()
	}
	return g.pipeline
}

// Ingests reports whether any account has ingest transforms.
func (g Delegate) Ingests() bool {
	if g.fixed {
		return g.pipeline.HasStages(transform.OnIngest)
	}
	return g.runner.Current().HasStages(transform.OnIngest)
}

// Retry is a message that the server offers again until it is stored.
type Retry interface {
	// String returns what all attempts have in common, and no other message of the account has.
	fmt.Stringer
	// WasRejected reports whether a transform has rejected an earlier attempt. rejects_to then gets no second copy.
	WasRejected() bool
}

func markRetry(run *pipeline.Run, input int, r Retry) {
	run.SetAttempts(input, r)
	if r.WasRejected() {
		run.MarkRepeated(input)
	}
}

// Retrying returns the delegate that admits one attempt of a message.
func (g Delegate) Retrying(r Retry) Delegate {
	g.retry = r
	return g
}

// Ingest runs the ingest transforms on copied or scheduled messages. retries has an element for each of them.
func (g Delegate) Ingest(batch []transform.Message, retries []Retry, result IngestResult) error {
	return g.ingest(Published{Messages: batch}, retries, result)
}

// Published is messages that a stream is about to store.
type Published struct {
	Messages []transform.Message
	// Connections has the ID of each message's publisher, or is nil.
	Connections []uint64
	// BeforeWait, if set, is called before each blocking call of a transform.
	BeforeWait func()
}

// IngestPublished runs the ingest transforms, and calls result for each message in order. Outputs are valid during
// that call.
func (g Delegate) IngestPublished(published Published, result IngestResult) error {
	return g.ingest(published, nil, result)
}

// MarkCopy returns the header block for the copy of a message on another subject. If a transform on the way to
// receivers selects the message, the block names its origin.
func (g Delegate) MarkCopy(block, from, to []byte) []byte {
	p := g.runner.Current()
	if p == nil || bytes.Equal(from, to) || !p.SelectedAt(pipeline.EgressHooks, g.account, from, nil) {
		return block
	}
	return origin.Add(block, from)
}

// MissedAfterRename returns the name of a transform on the way to receivers that selects a message on one subject, but
// not on the other. It returns "" if there is none.
func (g Delegate) MissedAfterRename(from, to []byte) (name string) {
	p := g.runner.Current()
	if p == nil {
		return ""
	}
	p.AnyStage(pipeline.EgressHooks, g.account, func(s *pipeline.Stage) bool {
		if s.Selects(g.account, from) && !s.Selects(g.account, to) {
			name = s.Name
		}
		return name != ""
	})
	return name
}

// Passed reports whether a message needs no call of a publish transform.
type Passed func(*pipeline.Stage) bool

// PassedOn returns the Passed for the copy of a message that was published on a subject. Running a transform for both
// would, for example, encrypt twice.
func (g Delegate) PassedOn(subject []byte) Passed {
	return func(s *pipeline.Stage) bool { return s.Concerns(g.account, auth.Standard, subject) }
}

// ErrClosedSubject is the error for a message on a subject that only servers may publish on.
var ErrClosedSubject = errors.New("with client_events, only the server publishes below $CLIENT")

// IsClosed reports whether only servers may publish on a subject in the account.
func (g Delegate) IsClosed(subject []byte) bool {
	return g.runner.host.IsClosedSubject(g.account, subject)
}

// Forges reports whether renaming a message would move it from an open subject to a closed one.
func (g Delegate) Forges(from, to []byte) bool { return g.IsClosed(to) && !g.IsClosed(from) }

func (g Delegate) anyClosed(messages []transform.Message) bool {
	return slices.ContainsFunc(messages, func(m transform.Message) bool { return g.IsClosed(m.Subject) })
}

// Admit returns what the publish transforms make of a message that the server is about to publish for a user. Its
// publisher is unknown to them. The results are m itself or copies, and there are none if it was dropped. It may block.
func (g Delegate) Admit(ctx context.Context, m transform.Message, passed Passed) ([]transform.Message, error) {
	if g.IsClosed(m.Subject) {
		return nil, ErrClosedSubject
	}
	p := g.acquire()
	if p == nil {
		return []transform.Message{m}, nil
	}
	defer p.Release()
	a, err := g.runner.host.Account(g.account)
	if err != nil {
		return nil, err
	}
	stages := p.For(transform.OnPublish, g.account)
	due := slices.DeleteFunc(slices.Clone(stages), func(s pipeline.Stage) bool { return passed(&s) })
	chain := pipeline.NewChain(pipeline.New(due, nil), g.at(transform.OnPublish))
	run := pipeline.NewRun(chain, &ingestOwner{runner: g.runner, account: a})
	defer run.Release()
	run.Add(m, 0, 0, pipeline.MaxOutputs)
	if g.retry != nil {
		markRetry(run, 0, g.retry)
	}
	run.Execute(ctx)
	if r, rejected := run.Rejection(0); rejected {
		r.Reason = fmt.Sprintf("%.512s", r.Reason)
		return nil, r
	}
	var outputs []transform.Message
	for _, item := range run.Outputs(0) {
		output := m
		if item.Changed != 0 {
			output.Subject = bytes.Clone(item.Subject)
			output.Header = bytes.Clone(item.Header)
			output.Payload = bytes.Clone(item.Payload)
		}
		outputs = append(outputs, output)
	}
	if g.anyClosed(outputs) {
		return nil, ErrClosedSubject
	}
	return outputs, nil
}

// PrepareHeld is [pipeline.Publisher.Prepare] for publications that the named publish transform has returned, and that
// are about to be stored.
func (g Delegate) PrepareHeld(
	name string, messages []transform.Publication,
) (_ []transform.Publication, prepared bool) {
	held := &pipeline.Publications{Account: g.account, Held: true, Messages: messages}
	g.withPublisher(name, func(s *pipeline.Stage) { s.Transformer.(pipeline.Publisher).Prepare(held) })
	return held.Messages, held.Prepared
}

// PublishHeld sends the results of PrepareHeld. It reports false if there is no longer such a transform with the grant.
func (g Delegate) PublishHeld(name string, messages []transform.Publication, prepared bool) bool {
	held := &pipeline.Publications{Account: g.account, Held: true, Prepared: prepared, Messages: messages}
	return g.withPublisher(name, func(s *pipeline.Stage) { s.Publish(held) })
}

// withPublisher calls use with the named publish transform, and reports whether there is one that may publish.
func (g Delegate) withPublisher(name string, use func(*pipeline.Stage)) bool {
	p := g.acquire()
	if p == nil {
		return false
	}
	defer p.Release()
	stages := p.For(transform.OnPublish, g.account)
	i := slices.IndexFunc(stages, func(s pipeline.Stage) bool { return s.Name == name && s.MayPublish() })
	if i < 0 {
		return false
	}
	use(&stages[i])
	return true
}

// Errors of [Delegate.AdmitRequest].
var (
	ErrProtocolSubject = errors.New("the subject belongs to a protocol of the server")
	ErrNotOneRequest   = errors.New("a publish transform has dropped or split the message")
)

// AdmitRequest is Admit for a request to a subject that a user or a transform has chosen. It must stay one message,
// since there is one response.
func (g Delegate) AdmitRequest(ctx context.Context, m transform.Message, passed Passed) (transform.Message, error) {
	if reserved.NoDelegation.Covers(m.Subject) {
		return m, ErrProtocolSubject
	}
	outputs, err := g.Admit(ctx, m, passed)
	switch {
	case err != nil:
		return m, err
	case len(outputs) != 1:
		return m, ErrNotOneRequest
	}
	return outputs[0], nil
}
