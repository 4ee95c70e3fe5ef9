package transforms

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/transform"
)

// applyGrants adds to the driver's description what follows from the host services that it may use.
func (p *planned) applyGrants() {
	g, d := p.Grants, &p.description
	if !g.Any() {
		return
	}
	d.Reads |= transform.Account
	if d.Dependence == transform.OnSubject { // the result of a service must not be cached
		d.Dependence = transform.OnMessage
	}
	if g.Counters || len(g.Ask) > 0 {
		d.Effects = true
	}
	if len(g.Publish) > 0 && !d.Effects {
		d.Effects = true
		p.onlyPublishes = true
	}
	if len(g.Ask) > 0 {
		d.Capabilities |= transform.Waits
	}
}

func (p *planned) mayAsk() bool { return p.Grants != nil && len(p.Grants.Ask) > 0 }

// scope returns the context and the batch that the transformer gets. The context ties host services to the batch's
// account. A tenant learns no more of a publisher in another account than that account.
func (g *generation) scope(ctx context.Context, batch *transform.Batch) (context.Context, *transform.Batch) {
	if g.Grants.Any() {
		ctx = hostservice.WithAccount(ctx, batch.Account)
	}
	if p := batch.Publisher; p != nil && g.host.tenant != "" && p.Account != g.host.tenant {
		reduced := *batch
		reduced.Publisher = &transform.Identity{Account: p.Account}
		batch = &reduced
	}
	return ctx, batch
}

// guard is a compiled-in driver that protects receivers, so that "on_error: pass" must not apply to it.
type guard interface{ NeverPasses() }

// failureVerdict returns what happens to a message without a result.
func (p *planned) failureVerdict() transform.Verdict {
	if _, ok := p.driver.(guard); ok && p.OnError == config.PassOnError {
		return transform.Rejected
	}
	return onErrorVerdicts[p.OnError]
}

// Granted lists the host services of an installed transform, such as "kv customers".
func (t *Transforms) Granted(name string) (list []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.namedLocked(name)
	if g == nil || g.Grants == nil {
		return nil
	}
	for _, bucket := range g.Grants.KV {
		list = append(list, "kv "+bucket)
	}
	if g.Grants.Counters {
		list = append(list, "counters")
	}
	for _, pattern := range g.Grants.Ask {
		list = append(list, "ask "+pattern)
	}
	for _, pattern := range g.Grants.Publish {
		list = append(list, "publish "+pattern)
	}
	return list
}
