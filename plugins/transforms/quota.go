package transforms

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// quotaBurst is how far a tenant may run ahead of its quota, and maxDebt how far that is remembered.
	quotaBurst, maxDebt = time.Second, 10 * time.Second
	// failureWeight multiplies the time of a call that fails, so that endless loops get a small part of the quota.
	failureWeight = 4
	// failureBudget is how long a tenant's module may go on failing within one batch.
	failureBudget = 250 * time.Millisecond
	// slowCall is the longest call that may run on a goroutine which also serves other connections.
	slowCall = 50 * time.Millisecond
	// throttleTime is how long a tenant stays throttled after its last slow call or its last call in debt.
	throttleTime = time.Minute
	// trialCalls is the number of calls for which a tenant is throttled after deploying a module, within throttleTime.
	// So a module that always loops never runs inline.
	trialCalls = 32
	// throttledTimeout limits a call of a throttled tenant, including its wait.
	throttledTimeout = time.Minute
)

var errQuota = errors.New("CPU quota exceeded")

// SetCPUQuota sets the time that the transforms of one tenant may take, in percent of a core. 0 means half of all
// cores.
func (t *Transforms) SetCPUQuota(percent int64) {
	if percent == 0 {
		percent = 50 * int64(runtime.GOMAXPROCS(0))
	}
	t.quotas.percent.Store(percent)
}

// quotaTable holds the CPU quotas of all tenants.
type quotaTable struct {
	percent  atomic.Int64 // 0 for no limit
	byTenant sync.Map     // of *quota
}

// quota limits the time in one tenant's calls.
//
// Calls normally run inline, where they cost nothing extra but must not wait. A tenant that is slow or in debt is
// throttled: its stages are reinstalled as blocking ones, which delay only their own connection.
type quota struct {
	owner  *Transforms
	tenant string
	base   time.Time // the origin of the times below
	// paidUntil is when the time that was used so far will have been earned, in nanoseconds.
	paidUntil atomic.Int64
	// lastExcess is when a call was last slow or in debt.
	lastExcess atomic.Int64
	throttled  atomic.Bool
	trial      atomic.Int32 // remaining trial calls
}

func (t *Transforms) quotaOf(tenant string) *quota {
	entry, _ := t.quotas.byTenant.LoadOrStore(tenant, &quota{owner: t, tenant: tenant, base: time.Now()})
	return entry.(*quota)
}

// meter makes a tenant's stage subject to its quota.
func (s *stage) meter(public *passage.Stage) {
	s.quota = s.host.owner.quotaOf(s.tenant())
	s.throttled = s.quota.throttled.Load() || s.quota.trial.Load() > 0
	if s.throttled {
		public.Timeout = max(public.Timeout, throttledTimeout)
	}
}

// evaluateMetered is evaluate within the tenant's quota, if the stage has one.
func (s *stage) evaluateMetered(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if s.quota == nil {
		return s.evaluate(ctx, batch, answer)
	}
	began := time.Since(s.quota.base)
	if debt := s.quota.debt(began); debt > 0 {
		if err := s.awaitQuota(ctx, batch.Hook, debt); err != nil {
			pipeline.FailRest(answer, len(batch.Messages), errQuota.Error())
			return err
		}
		began = time.Since(s.quota.base)
	}
	failures := s.stats.failures.Load()
	err := s.evaluate(ctx, batch, answer)
	s.quota.charge(began, time.Since(s.quota.base), s.stats.failures.Load() != failures)
	return err
}

// awaitQuota delays a publisher until its tenant's debt is paid. A delivery fails instead, because it may be running
// on a route, or for a publisher in another account.
func (s *stage) awaitQuota(ctx context.Context, hook transform.Hooks, debt time.Duration) error {
	if hook == transform.OnDeliver {
		return errQuota
	}
	if !s.throttled {
		return nil // the throttled stage is being installed
	}
	paid := time.NewTimer(debt)
	defer paid.Stop()
	select {
	case <-paid.C:
		return nil
	case <-ctx.Done():
		return errQuota
	}
}

// debt returns how long the tenant has to pause.
func (q *quota) debt(now time.Duration) time.Duration {
	return time.Duration(q.paidUntil.Load()) - now - quotaBurst
}

// charge accounts for one call.
func (q *quota) charge(began, ended time.Duration, failed bool) {
	percent := q.owner.quotas.percent.Load()
	if percent == 0 {
		return
	}
	cost := (ended - began) * 100 / time.Duration(percent)
	if failed {
		cost *= failureWeight
	}
	for {
		old := q.paidUntil.Load()
		next := min(max(time.Duration(old), began)+cost, ended+quotaBurst+maxDebt)
		if q.paidUntil.CompareAndSwap(old, int64(next)) {
			break
		}
	}
	if ended-began > slowCall || q.debt(ended) > 0 {
		q.throttle(ended)
	}
	if q.trial.Load() > 0 {
		left := q.trial.Add(-1)
		if left == 0 {
			go q.owner.rebuild()
		}
	}
}

// beginTrial throttles the stages that are installed next, for their first calls.
func (q *quota) beginTrial() {
	q.trial.Store(trialCalls)
	time.AfterFunc(throttleTime, func() {
		left := q.trial.Swap(0)
		if left > 0 {
			q.owner.rebuild()
		}
	})
}

// throttle makes the tenant's stages blocking ones, until it has stayed within its quota for throttleTime.
func (q *quota) throttle(now time.Duration) {
	q.lastExcess.Store(int64(now))
	wasThrottled := q.throttled.Swap(true)
	if wasThrottled {
		return
	}
	q.owner.log.Info("The transforms of an account are slow or exceed max_cpu, and are throttled", "account", q.tenant)
	go q.owner.rebuild()
	time.AfterFunc(throttleTime, q.relax)
}

func (q *quota) relax() {
	left := time.Duration(q.lastExcess.Load()) + throttleTime - time.Since(q.base)
	if left > 0 {
		time.AfterFunc(left, q.relax)
		return
	}
	q.throttled.Store(false)
	q.owner.rebuild()
}

// rebuild installs new stages for the same transforms.
func (t *Transforms) rebuild() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		t.installLocked(t.configured.with(t.deployed))
	}
}

// FailureBudget returns how long a sandboxed module may go on failing within one batch, or 0 for no limit.
func (h *driverHost) FailureBudget() time.Duration {
	if h.tenant == "" {
		return 0
	}
	return failureBudget
}
