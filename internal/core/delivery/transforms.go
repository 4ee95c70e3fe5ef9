package delivery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// Limits, in bytes, on the messages inside blocking transform calls. A call beyond them fails without being made.
const (
	maxBlockedPerAccount = 16 << 20
	maxBlocked           = 64 << 20
)

// maxTenantIngest is how long a tenant's ingest transforms may keep a stream busy with one batch.
const maxTenantIngest = time.Minute

var errBlockedBytes = errors.New("too many bytes wait for transformers")

// SetStages replaces the transform pipeline atomically. Batches in progress finish with the old one. released is
// called once these stages have been replaced and no batch uses them.
func (d *Dispatcher) SetStages(stages []pipeline.Stage, released func()) {
	var next *pipeline.Pipeline
	if len(stages) > 0 {
		next = pipeline.New(stages, released)
	} else {
		defer released()
	}
	if old := d.pipeline.Swap(next); old != nil {
		old.Release()
		d.ingestChains.clear()
		d.sweeper.schedule()
	}
	for _, a := range d.ActiveAccounts() {
		a.refreshImplied()
	}
}

// acquirePipeline returns a reference to the current pipeline, or nil if there is none.
func (d *Dispatcher) acquirePipeline() *pipeline.Pipeline {
	for {
		if p := d.pipeline.Load(); p == nil || p.Acquire() {
			return p
		}
	}
}

// SubscriberRenamed invalidates all cached matches if a deliver transform reads the subscriber's user name.
func (d *Dispatcher) SubscriberRenamed() {
	if p := d.pipeline.Load(); p != nil && p.Reads(transform.OnDeliver)&transform.Subscriber != 0 {
		for _, a := range d.ActiveAccounts() {
			a.interest.Invalidate()
		}
	}
}

// reserveBlocked reports whether n more bytes of an account may enter a blocking call.
func (d *Dispatcher) reserveBlocked(a *Account, n int64) bool {
	if own, all := a.blockedBytes.Add(n), d.blockedBytes.Add(n); own <= maxBlockedPerAccount && all <= maxBlocked {
		return true
	}
	d.releaseBlocked(a, n)
	return false
}

func (d *Dispatcher) releaseBlocked(a *Account, n int64) {
	a.blockedBytes.Add(-n)
	d.blockedBytes.Add(-n)
}

// HasIngestStages reports whether any account has ingest transforms.
func (d *Dispatcher) HasIngestStages() bool {
	p := d.pipeline.Load()
	return p != nil && len(p.At(transform.OnIngest)) > 0
}

// HasEgressStages reports whether any account has export, import or deliver transforms.
func (d *Dispatcher) HasEgressStages() bool {
	p := d.pipeline.Load()
	return p != nil && hasEgressStages(p)
}

func hasEgressStages(p *pipeline.Pipeline) bool {
	return len(p.At(transform.OnDeliver))+len(p.At(transform.OnImport))+len(p.At(transform.OnExport)) > 0
}

// outageReporter is a transformer that knows when its plugin is down.
type outageReporter interface {
	Outage(account string, patterns []string) error
}

// IngestOutage returns an error if an ingest transform is down that messages of an account on the patterns need. The
// empty account stands for any account and subject.
func (d *Dispatcher) IngestOutage(accountName string, patterns []string) error {
	p := d.pipeline.Load()
	if p == nil {
		return nil
	}
	for _, stage := range p.At(transform.OnIngest) {
		if reporter, ok := stage.Transformer.(outageReporter); ok {
			if err := reporter.Outage(accountName, patterns); err != nil {
				return err
			}
		}
	}
	return nil
}

// IngestResult receives the outputs of message n, and its rejection or the zero value.
type IngestResult func(n int, outputs []transform.Message, r rejection.Rejection)

// Ingest runs the ingest transforms of an account on messages that a stream is about to store, and calls result for
// each message in order. Outputs are valid during that call. connections has the Message.Connection of each, or is nil.
func (d *Dispatcher) Ingest(
	accountName string, batch []transform.Message, connections []uint64, result IngestResult,
) error {
	return d.ingest(accountName, batch, connections, nil, result)
}

// ErrIngestCancelled is the error of Ingest for the messages that had no result before CancelIngest.
var ErrIngestCancelled = errors.New("the server shuts down")

// CancelIngest ends all present and later calls of ingest transforms, so that the streams can close.
func (d *Dispatcher) CancelIngest() { d.cancelIngest() }

// ingest is Ingest. repeated has the indexes of the messages that have been rejected before.
func (d *Dispatcher) ingest(
	accountName string, batch []transform.Message, connections []uint64, repeated []int, result IngestResult,
) error {
	p := d.acquirePipeline()
	if p != nil {
		defer p.Release()
	}
	if p == nil || len(p.At(transform.OnIngest)) == 0 {
		for n := range batch {
			result(n, batch[n:n+1:n+1], rejection.Rejection{})
		}
		return nil
	}
	a, err := d.Account(accountName)
	if err != nil {
		return err
	}
	chain := d.ingestChains.get(p, a.name)
	defer d.ingestChains.put(p, chain)
	run := pipeline.NewRun(chain, &ingestOwner{d, a})
	defer run.Release()
	for n, m := range batch {
		run.SetPublisher(d.publisherAt(p.Reads(transform.OnIngest), connections, n))
		run.Add(m, 0, 0, pipeline.MaxOutputs)
	}
	for _, n := range repeated {
		run.MarkRepeated(n)
	}
	ctx := d.ingestCtx
	if p.TenantHooks(a.name)&transform.OnIngest != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxTenantIngest)
		defer cancel()
	}
	run.Execute(ctx)
	for n, r := range run.Results(batch, nil) { // the stream's window bounds the copies
		if d.ingestCtx.Err() != nil { // a cancelled call looks like a failed one, but must not reject the message
			return ErrIngestCancelled
		}
		if r.Stage != "" {
			d.logRejection(batch[n].Subject, r.Stage, r.Reason)
		}
		result(n, r.Outputs, r.At(r.Stage))
	}
	return nil
}

// logRejection writes a debug line for a rejected message that has no sender to log it.
func (d *Dispatcher) logRejection(subject []byte, stage, reason string) {
	d.config.Log.Debugf("Message on %q rejected by transform %s: %s", subject, stage, reason)
}

// chainPool keeps idle ingest chains by account, so that their caches last.
type chainPool struct {
	mu       sync.Mutex
	pipeline *pipeline.Pipeline // that the chains belong to
	idle     map[string][]*pipeline.Chain
}

func (cp *chainPool) get(p *pipeline.Pipeline, account string) *pipeline.Chain {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if idle := cp.idle[account]; cp.pipeline == p && len(idle) > 0 {
		cp.idle[account] = idle[:len(idle)-1]
		return idle[len(idle)-1]
	}
	return pipeline.NewChain(p, pipeline.HookPoint{Hook: transform.OnIngest, Account: account})
}

func (cp *chainPool) clear() {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.pipeline, cp.idle = nil, nil
}

func (cp *chainPool) put(p *pipeline.Pipeline, c *pipeline.Chain) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if cp.pipeline != p {
		cp.pipeline, cp.idle = p, make(map[string][]*pipeline.Chain)
	}
	cp.idle[c.Account] = append(cp.idle[c.Account], c)
}

// ingestOwner implements [pipeline.Owner] for the streams of one account.
type ingestOwner struct {
	dispatcher *Dispatcher
	account    *Account
}

func (o *ingestOwner) MaxPayload() int64 { return o.dispatcher.limits.Load().MaxPayload }

func (o *ingestOwner) Report(stage string, err error) {
	o.dispatcher.config.Log.Errorf("Transform %s, for streams of account %q: %v", stage, o.account.name, err)
}

func (o *ingestOwner) Wait(bytes int64) (ctx context.Context, done func(), err error) {
	if !o.dispatcher.reserveBlocked(o.account, bytes) {
		return nil, nil, errBlockedBytes
	}
	return o.dispatcher.ingestCtx, func() { o.dispatcher.releaseBlocked(o.account, bytes) }, nil
}
