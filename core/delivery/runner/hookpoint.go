package runner

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// at returns the hook point for a client whose type of connection is unknown.
func (g Delegate) at(hook transform.Hooks) pipeline.HookPoint {
	at := pipeline.HookPoint{Hook: hook, Account: g.account}
	if hook != transform.OnIngest {
		at.Connection = auth.Standard
	}
	return at
}

// Applies reports whether a transform at a hook selects a subject. It does not block.
func (g Delegate) Applies(hook transform.Hooks, subject []byte) bool {
	p, at := g.runner.Current(), g.at(hook)
	return p != nil && slices.ContainsFunc(p.For(at.Hook, at.Account), func(s pipeline.Stage) bool {
		return s.Concerns(at.Account, at.Connection, subject)
	})
}

// NewLease returns an empty lease from the account's budget, for copies of the outputs of Run or Deliver.
func (g Delegate) NewLease() *budget.Lease { return g.runner.budgets.Of(g.account).NewLease() }

// Batch is messages for the transforms at one hook, and the receiver of their results.
type Batch struct {
	Messages []transform.Message
	// Connections has the ID of each message's publisher, or is nil.
	Connections []uint64
	// Copies pays for the outputs that Result keeps; see [pipeline.Run.Results].
	Copies *budget.Lease
	// Result is called for each message in order, until it returns false.
	Result func(n int, r pipeline.Result) bool
}

// Run runs the transforms at a hook on messages that are not published on a subject. It may block.
func (g Delegate) Run(ctx context.Context, hook transform.Hooks, b Batch) error {
	return g.run(ctx, g.at(hook), b)
}

// Recipient identifies a client for deliver transforms.
type Recipient struct {
	User string
	Type auth.ConnectionType
}

// Deliver runs the deliver transforms on messages that reach a client without a subscription of its connection. It may
// block.
func (g Delegate) Deliver(ctx context.Context, to Recipient, b Batch) error {
	at := pipeline.HookPoint{Hook: transform.OnDeliver, Account: g.account, Connection: to.Type, Subscriber: to.User}
	return g.run(ctx, at, b)
}

func (g Delegate) run(ctx context.Context, at pipeline.HookPoint, b Batch) error {
	p := g.acquire()
	if p == nil {
		b.passUnchanged()
		return nil
	}
	defer p.Release()
	a, err := g.runner.host.Account(at.Account)
	if err != nil {
		return err
	}
	reads := p.Reads(at.Hook)
	if reads&transform.Subscriber == 0 {
		at.Subscriber = ""
	}
	chain := pipeline.NewChain(p, at)
	run := pipeline.NewRun(chain, &ingestOwner{runner: g.runner, account: a})
	defer run.Release()
	for n, m := range b.Messages {
		if at.Hook == transform.OnDeliver {
			m.Subject = PresentedSubject(ctx, chain, m.Subject)
		}
		run.SetPublisher(g.runner.publisherAt(reads, b.Connections, n))
		run.Add(m, 0, 0, pipeline.MaxOutputs)
	}
	run.Execute(ctx)
	for n, r := range run.Results(b.Messages, b.Copies) {
		if r.Stage != "" {
			g.runner.LogRejection(b.Messages[n].Subject, r.Stage, r.Reason)
		}
		if !b.Result(n, r) {
			break
		}
	}
	return nil
}

func (b *Batch) passUnchanged() {
	for n := range b.Messages {
		if !b.Result(n, pipeline.Result{Outputs: b.Messages[n : n+1 : n+1]}) {
			return
		}
	}
}

// PresentedSubject returns the subject under which a chain of deliver transforms sees a message. For a copy that is
// the original subject, if a transform of messages applies to it.
func PresentedSubject(ctx context.Context, chain *pipeline.Chain, name []byte) []byte {
	presented := name
	for original := range mqttcopy.Originals(name) {
		if _, _, done := chain.Resolve(ctx, original); !done {
			presented = original
		}
	}
	return presented
}
