package runner

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxTrials limits the calls of TryIngest that are under way for one account.
const maxTrials = 16

// Trial is a message that is only traced, on its way into a stream.
type Trial struct {
	Message    transform.Message
	Connection uint64 // the ID of its publisher
	Tracing    pipeline.Tracing
	Record     pipeline.Recorder
}

// ReserveTrial reports whether an account may begin another trial. If so, the caller must call TryIngest.
func (r *Runner) ReserveTrial(a *Account) bool {
	underWay := a.trials.Add(1)
	if underWay > maxTrials {
		a.trials.Add(-1)
	}
	return underWay <= maxTrials
}

// TryIngest runs the ingest transforms for a trial, and ends its reservation. It may block.
func (r *Runner) TryIngest(a *Account, t Trial) {
	defer a.trials.Add(-1)
	p := r.Acquire()
	if p == nil {
		return
	}
	defer p.Release()
	chain := pipeline.NewChain(p, pipeline.HookPoint{Hook: transform.OnIngest, Account: a.Name})
	run := pipeline.NewRun(chain, &ingestOwner{runner: r, account: a})
	defer run.Release()
	run.OnlyTrace(t.Tracing)
	run.Trace(t.Record)
	run.SetPublisher(r.publisherAt(p.Reads(transform.OnIngest), []uint64{t.Connection}, 0))
	run.Add(t.Message, 0, 0, pipeline.MaxOutputs)
	ctx, cancel := context.WithTimeout(r.ingestCtx, maxTenantIngest)
	defer cancel()
	run.Execute(ctx)
	for range run.Results([]transform.Message{t.Message}, nil) { // a large result takes further steps
	}
}
