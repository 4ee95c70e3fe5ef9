package runner

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Host is what a [Runner] needs of its server.
type Host interface {
	// Account returns an account, and activates it on first use.
	Account(name string) (*Account, error)
	// MaxPayload returns the limit in bytes for header and body, negative for none.
	MaxPayload() int64
	// IsClosedSubject reports whether only servers may publish on a subject in an account.
	IsClosedSubject(account string, name []byte) bool
}

// Account is what a [Runner] keeps in each account.
type Account struct {
	Name         string
	blockedBytes atomic.Int64 // of messages in blocking calls
	trials       atomic.Int32 // see ReserveTrial
}

// Runner holds the transforms of one server. After Init it is safe for concurrent use.
type Runner struct {
	// Publishers must list the connections whose messages may reach a transform that reads the publisher.
	Publishers Publishers

	host         Host
	budgets      *budget.Table
	log          logf.Logger
	ingestCtx    context.Context // ends with the server, or at CancelIngest
	cancelIngest context.CancelFunc

	current      atomic.Pointer[pipeline.Pipeline] // nil without transforms
	blockedBytes atomic.Int64                      // of messages in blocking calls
	ingestChains chainPool
	dropWarnings sync.Map // has a dropWarning as key for each that has been logged
	partWarnings sync.Map // has the name of each transform that WarnOfAnsweredPart has logged
}

// Init prepares a runner without transforms. Its ingest calls are cancelled when ctx ends.
func (r *Runner) Init(ctx context.Context, host Host, budgets *budget.Table, log logf.Logger) {
	r.host = host
	r.budgets = budgets
	r.log = log
	r.ingestCtx, r.cancelIngest = context.WithCancel(ctx)
}

// Replace replaces the pipeline atomically. Batches in progress finish with the old one. Unless there are no stages,
// released is called once they have been replaced and no batch uses them.
func (r *Runner) Replace(stages []pipeline.Stage, released func()) {
	var next *pipeline.Pipeline
	if len(stages) > 0 {
		next = pipeline.New(stages, released)
	}
	old := r.current.Swap(next)
	if old == nil {
		return
	}
	old.Release()
	r.ingestChains.clear()
	r.pruneDropWarnings(stages)
}

// Current returns the pipeline, or nil if there is none. The caller may ask about its stages, but not run them.
func (r *Runner) Current() *pipeline.Pipeline { return r.current.Load() }

// Acquire returns a reference to the pipeline, which the caller must release, or nil if there is none.
func (r *Runner) Acquire() *pipeline.Pipeline {
	for {
		if p := r.current.Load(); p == nil || p.Acquire() {
			return p
		}
	}
}

// LogRejection writes a debug line for a rejected message that has no sender to log it.
func (r *Runner) LogRejection(subject []byte, stage, reason string) {
	r.log.Debugf("Message on %q rejected by transform %s: %s", subject, stage, reason)
}
