package broker

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// maxIdleSources is the number of pooled sources that an endpoint keeps for later sends.
const maxIdleSources = 4

// pooledSource is a source for one sender that waits for egress hooks. The endpoint's other senders go on meanwhile.
type pooledSource struct {
	source  *delivery.Source
	scratch sendScratch
}

// sourcePool holds the pooled sources of one endpoint.
type sourcePool struct {
	mu   sync.Mutex
	idle []*pooledSource
}

// SendAndWait is Send for a sender that waits for the egress hooks of its messages. They pass the generation g, or
// the current one if that is nil. Package contract calls it.
func (r *serviceReceiver) SendAndWait(
	t *runqueue.Turn, p *pipeline.WaitPolicy, g *delivery.Generation, accountName string, batch []Outgoing,
) error {
	e, transforms := &r.endpoint, r.broker.dispatcher.Transforms().Current()
	if g != nil {
		transforms = g.Pipeline()
	}
	prepare := func(source *delivery.Source) {
		source.InTurn(t)
		if g != nil {
			source.ContinueIn(g)
		}
		source.WaitWith(p)
	}
	if !transforms.EgressMayWait() {
		return e.send(accountName, batch, prepare)
	}
	a, err := e.broker.dispatcher.Account(accountName)
	if err != nil {
		return err
	}
	if e.target.Closed() {
		return ErrClosed
	}
	l := e.takeSource(a)
	e.sendThrough(l.source, &l.scratch, batch, prepare)
	e.returnSource(l)
	return nil
}

func (e *endpoint) takeSource(a *delivery.Account) *pooledSource {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	i := slices.IndexFunc(e.pool.idle, func(l *pooledSource) bool { return l.source.Account() == a })
	if i < 0 {
		return &pooledSource{source: e.newSource(a)}
	}
	l := e.pool.idle[i]
	e.pool.idle = slices.Delete(e.pool.idle, i, i+1)
	return l
}

func (e *endpoint) returnSource(l *pooledSource) {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	if len(e.pool.idle) == maxIdleSources || e.target.Closed() {
		l.source.Close()
		return
	}
	e.pool.idle = append(e.pool.idle, l)
}

func (p *sourcePool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.idle {
		l.source.Close()
	}
	p.idle = nil
}
