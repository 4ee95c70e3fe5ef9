package transforms

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/budget"
)

// openGenerations lists the generations that are open, whether they are installed or not.
type openGenerations struct {
	mu       sync.Mutex
	byTenant map[string][]*generation // "" has those of the operator
}

func (o *openGenerations) add(g *generation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byTenant == nil {
		o.byTenant = make(map[string][]*generation)
	}
	o.byTenant[g.tenant()] = append(o.byTenant[g.tenant()], g)
}

func (o *openGenerations) remove(g *generation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	tenant := g.tenant()
	o.byTenant[tenant] = slices.DeleteFunc(o.byTenant[tenant], func(other *generation) bool { return other == g })
	if len(o.byTenant[tenant]) == 0 {
		delete(o.byTenant, tenant)
	}
}

func (o *openGenerations) of(tenant string) []*generation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.byTenant[tenant])
}

// accountCache is a transformer that keeps something for each account, and can make that again.
type accountCache interface{ ForgetAccount(account string) }

// ForgetAccount releases what the transforms keep for an account that the server has forgotten or removed, as far as no
// result depends on that. Internal use: only the server needs it.
func (t *Transforms) ForgetAccount(account string) {
	for _, g := range slices.Concat(t.opened.of(""), t.opened.of(account)) {
		g.forgetAccount(account)
	}
	t.forgetUnusedBudget(account)
}

func (g *generation) forgetAccount(account string) {
	held := g.TryHold()
	if !held { // it is being closed
		return
	}
	defer g.Release()
	g.host.ForgetAccount(account)
	if cache, ok := g.transformer.(accountCache); ok {
		cache.ForgetAccount(account)
	}
}

// forgetUnusedBudget drops the budget of an account once both the account and its last transform are gone.
func (t *Transforms) forgetUnusedBudget(account string) {
	if account == "" || len(t.opened.of(account)) > 0 {
		return
	}
	core := contract.Of(t.broker())
	if core.ActiveAccount(account) == nil {
		t.quotas.logged.Delete(account)
		core.Budgets().Forget(account)
	}
}

// OperatorBudget returns the budget for the instances of the operator's script. It is nil for a tenant's transform, and
// without a broker.
func (h *driverHost) OperatorBudget() *budget.Account {
	if h.tenant != "" || h.owner.broker == nil || h.owner.broker() == nil {
		return nil
	}
	return contract.Of(h.owner.broker()).Budgets().Operator()
}

// BucketUsage says how full the transforms' copies of buckets are. Internal use: only the server needs it.
func (t *Transforms) BucketUsage(visit func(account, bucket string, ratio float64)) {
	t.services.BucketUsage(visit)
}
