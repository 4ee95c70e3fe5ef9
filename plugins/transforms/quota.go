package transforms

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// failureWeight multiplies the time of a call that fails, so that endless loops get a small part of the quota.
	failureWeight = 4
	// failureBudget is how long a tenant's module may go on failing within one call.
	failureBudget = 250 * time.Millisecond
	// stepTime is how long a transform with a budget or a timeout works on a batch before it yields.
	stepTime = 20 * time.Millisecond
	// maxQuotaWait extends the timeout of a tenant's stage that has one.
	maxQuotaWait = time.Minute
	// throttleLogInterval is the least time between two log lines about one tenant's debt.
	throttleLogInterval = time.Minute
)

var errQuota = errors.New("CPU quota exceeded (max_cpu)")

// budgetOf returns the budget of a tenant, or nil for the operator.
func (t *Transforms) budgetOf(tenant string) *budget.Account {
	if tenant == "" {
		return nil
	}
	return contract.Of(t.broker()).Budgets().Of(tenant)
}

// quotaTable holds what the tenants' stages share beside their budgets.
type quotaTable struct {
	logged sync.Map // by tenant: the time.Time at which its debt was last logged
}

// meter makes a stage subject to the budget of an account.
func (s *stage) meter(account string, public *passage.Stage) {
	s.payer = account
	s.budget = s.host.owner.budgetOf(account)
	if public.Timeout > 0 {
		s.callTimeout = public.Timeout
		public.Timeout += maxQuotaWait
	}
}

// Tenant returns the stage's tenant, or "", and the budget that pays for it, or nil.
func (s *stage) Tenant() (string, *budget.Account) { return s.tenant(), s.budget }

// Tenant forwards to the transform's stage.
func (r *recorder) Tenant() (string, *budget.Account) { return stageOf(&r.inner).Tenant() }

// evaluateMetered is evaluate in a turn of the tenant's budget, if the stage has one.
func (s *stage) evaluateMetered(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if s.budget == nil {
		return s.evaluate(ctx, batch, answer)
	}
	turn, err := s.awaitTurn(ctx)
	if err != nil {
		pipeline.FailRest(answer, len(batch.Messages), rejection.Unavailable.Because(errQuota.Error()))
		return errQuota
	}
	if s.callTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.callTimeout)
		defer cancel()
	}
	defer turn.End()
	if s.Grants != nil && len(s.Grants.Ask)+len(s.Grants.KV) > 0 { // the response may need a turn itself
		ctx = budget.With(ctx, turn)
	}
	return s.evaluateCharged(ctx, batch, answer, 1)
}

// evaluateCharged is evaluate at the cost of the tenant, if there is one. paid is how often a turn charges the time.
func (s *stage) evaluateCharged(
	ctx context.Context, batch *transform.Batch, answer *transform.Answer, paid time.Duration,
) error {
	if s.budget == nil {
		return s.evaluate(ctx, batch, answer)
	}
	failures, began := s.stats.failures.Load(), time.Now()
	answer.SetLimit(answer.Limit(), began.Add(stepTime))
	err := s.evaluate(ctx, batch, answer)
	weight := time.Duration(1)
	if s.stats.failures.Load() != failures {
		weight = failureWeight
	}
	if weight > paid {
		s.budget.Charge((weight - paid) * time.Since(began))
	}
	return err
}

// awaitTurn waits until the tenant may compute. The caller must end the turn.
func (s *stage) awaitTurn(ctx context.Context) (*budget.Turn, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if s.budget.Debt() > 0 {
		s.host.owner.logDebt(s.payer)
	}
	return s.budget.AwaitTurn(ctx)
}

func (t *Transforms) logDebt(tenant string) {
	last, found := t.quotas.logged.Load(tenant)
	if !found || time.Since(last.(time.Time)) > throttleLogInterval {
		t.quotas.logged.Store(tenant, time.Now())
		t.log.Info("The transforms of an account exceed max_cpu, and are throttled", "account", tenant)
	}
}

// FailureBudget returns how long a sandboxed module may go on failing within one call, or 0 for no limit.
func (h *driverHost) FailureBudget() time.Duration {
	if h.tenant == "" {
		return 0
	}
	return failureBudget
}
