package runner

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxTenantIngest is how long a tenant's ingest transforms may keep a stream busy with one batch.
const maxTenantIngest = time.Minute

// IngestResult receives the outputs of message n, and its rejection and its drop, each of which may be the zero value.
type IngestResult func(n int, outputs []transform.Message, r rejection.Rejection, drop pipeline.Drop)

// ErrIngestCancelled is the error of Ingest for the messages that had no result before CancelIngest.
var ErrIngestCancelled = errors.New("the server shuts down")

// forgedEvent is the rejection of a message that ingest transforms have moved to a closed subject.
var forgedEvent = rejection.Refused.Because(ErrClosedSubject.Error()).At("client_events")

// CancelIngest ends all present and later calls of ingest transforms, so that the streams can close.
func (r *Runner) CancelIngest() { r.cancelIngest() }

// ingest runs the ingest transforms. retries is empty for the messages of clients.
func (g Delegate) ingest(published Published, retries []Retry, result IngestResult) error {
	r, batch := g.runner, published.Messages
	p := g.acquire()
	if p != nil {
		defer p.Release()
	}
	if p == nil || len(p.At(transform.OnIngest)) == 0 {
		for n := range batch {
			result(n, batch[n:n+1:n+1], rejection.Rejection{}, pipeline.Drop{})
		}
		return nil
	}
	a, err := r.host.Account(g.account)
	if err != nil {
		return err
	}
	chain := r.ingestChains.get(p, a.Name)
	defer func() {
		if p == r.Current() {
			r.ingestChains.put(p, chain)
		}
	}()
	run := pipeline.NewRun(chain, &ingestOwner{r, a, published.BeforeWait})
	defer run.Release()
	for n, m := range batch {
		run.SetPublisher(r.publisherAt(p.Reads(transform.OnIngest), published.Connections, n))
		run.Add(m, 0, 0, pipeline.MaxOutputs)
	}
	for n, retry := range retries {
		markRetry(run, n, retry)
	}
	ctx := r.ingestCtx
	if p.TenantHooks(a.Name)&transform.OnIngest != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxTenantIngest)
		defer cancel()
	}
	run.Execute(ctx)
	for n, outcome := range run.Results(batch, nil) { // the stream's window bounds the copies
		if r.ingestCtx.Err() != nil { // a cancelled call looks like a failed one, but must not reject the message
			return ErrIngestCancelled
		}
		if g.anyClosed(outcome.Outputs) && !g.IsClosed(batch[n].Subject) { // the stream would store it as an event
			r.LogRejection(batch[n].Subject, forgedEvent.By, forgedEvent.Reason)
			result(n, nil, forgedEvent, pipeline.Drop{})
			continue
		}
		if outcome.Stage != "" {
			r.LogRejection(batch[n].Subject, outcome.Stage, outcome.Reason)
		}
		result(n, outcome.Outputs, outcome.At(outcome.Stage), outcome.Drop)
	}
	return nil
}

// ForgetAccount drops the cached results of an account that has been removed.
func (r *Runner) ForgetAccount(name string) {
	r.ingestChains.mu.Lock()
	defer r.ingestChains.mu.Unlock()
	delete(r.ingestChains.idle, name)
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
	runner     *Runner
	account    *Account
	beforeWait func() // may be nil
}

func (o *ingestOwner) MaxPayload() int64 { return o.runner.host.MaxPayload() }

func (o *ingestOwner) Report(stage string, err error) {
	o.runner.log.Errorf("Transform %s, for streams of account %q: %v", stage, o.account.Name, err)
}

func (o *ingestOwner) Wait(bytes int64) (ctx context.Context, done func(), err error) {
	if o.beforeWait != nil {
		o.beforeWait()
	}
	if !o.runner.ReserveBlocked(o.account, bytes) {
		return nil, nil, ErrBlockedBytes
	}
	return o.runner.ingestCtx, func() { o.runner.ReleaseBlocked(o.account, bytes) }, nil
}
