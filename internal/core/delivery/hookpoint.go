package delivery

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/internal/core/pipeline"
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
	p, at := g.dispatcher.pipeline.Load(), g.at(hook)
	return p != nil && slices.ContainsFunc(p.At(at.Hook), func(s pipeline.Stage) bool {
		return s.Concerns(at.Account, at.Connection, subject)
	})
}

// HookResult is what the transforms at a hook point have made of one message.
type HookResult struct {
	Outputs []transform.Message
	// Stage is the transform that has rejected the message or a part of it, or "".
	Stage, Reason string
	// Failed means that the rejection is for lack of a result.
	Failed bool
}

// Run runs the transforms at a hook on messages that are not published on a subject. It calls result for
// each message in order; the outputs are valid during that call. connections has the Message.Connection of
// each, or is nil. Run may block.
func (g Delegate) Run(
	ctx context.Context, hook transform.Hooks, batch []transform.Message, connections []uint64,
	result func(n int, r HookResult),
) error {
	d, at := g.dispatcher, g.at(hook)
	p := d.acquirePipeline()
	if p == nil {
		for n := range batch {
			result(n, HookResult{Outputs: batch[n : n+1 : n+1]})
		}
		return nil
	}
	defer p.Release()
	a, err := d.Account(at.Account)
	if err != nil {
		return err
	}
	run := pipeline.NewRun(pipeline.NewChain(p, at), &ingestOwner{d, a})
	defer run.Release()
	for n, m := range batch {
		run.SetPublisher(d.publisherAt(p.Reads(at.Hook), connections, n))
		run.Add(m, 0, 0, pipeline.MaxOutputs)
	}
	run.Execute(ctx)
	var r HookResult
	for n := range batch {
		r.Outputs = r.Outputs[:0]
		for _, item := range run.Outputs(n) {
			r.Outputs = append(r.Outputs, item.Message)
		}
		r.Stage, r.Reason, _ = run.Rejection(n)
		r.Failed = run.Failed(n)
		if r.Stage != "" {
			d.logRejection(batch[n].Subject, r.Stage, r.Reason)
		}
		result(n, r)
	}
	return nil
}
