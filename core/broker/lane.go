package broker

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/outbox"
	"github.com/trellismq/trellis/internal/core/pipeline"
)

// maxIdleLanes is the number of lanes that an endpoint keeps for later sends.
const maxIdleLanes = 4

// lane is a source for one sender that waits for egress hooks. The endpoint's other senders go on meanwhile.
type lane struct {
	source  *delivery.Source
	scratch sendScratch
}

// lanes are those of one endpoint.
type lanes struct {
	published outbox.Counter

	mu   sync.Mutex
	idle []*lane
}

// SendPatiently is Send for a sender that waits for the egress hooks of its messages. They pass the generation g, or
// the current one if that is nil. Package contract calls it.
func (r *serviceReceiver) SendPatiently(
	p *pipeline.Patience, g *delivery.Generation, accountName string, batch []Outgoing,
) error {
	e, transforms := &r.endpoint, r.broker.dispatcher.Transforms().Current()
	if g != nil {
		transforms = g.Pipeline()
	}
	prepare := func(source *delivery.Source) {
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
	l := e.takeLane(a)
	before := l.source.Received()
	e.sendThrough(l.source, &l.scratch, batch, prepare)
	after := l.source.Received()
	e.returnLane(l, outbox.Traffic{Messages: after.Messages - before.Messages, Bytes: after.Bytes - before.Bytes})
	return nil
}

func (e *endpoint) takeLane(a *delivery.Account) *lane {
	e.lanes.mu.Lock()
	defer e.lanes.mu.Unlock()
	i := slices.IndexFunc(e.lanes.idle, func(l *lane) bool { return l.source.Account() == a })
	if i < 0 {
		return &lane{source: e.newSource(a)}
	}
	l := e.lanes.idle[i]
	e.lanes.idle = slices.Delete(e.lanes.idle, i, i+1)
	return l
}

func (e *endpoint) returnLane(l *lane, published outbox.Traffic) {
	e.lanes.mu.Lock()
	defer e.lanes.mu.Unlock()
	e.lanes.published.Add(published)
	if len(e.lanes.idle) == maxIdleLanes || e.target.Closed() {
		l.source.Close()
		return
	}
	e.lanes.idle = append(e.lanes.idle, l)
}

func (ls *lanes) closeIdle() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.idle {
		l.source.Close()
	}
	ls.idle = nil
}
