package declare

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// atOnce is how many accounts a round reconciles at a time, and how many streams of each.
const atOnce = 8

// round is one pass over some accounts.
type round struct {
	service *service
	mode    mode
	// names limits a command to some objects. Each is ACCOUNT/STREAM or ACCOUNT/STREAM/CONSUMER.
	names []string

	objections sync.Map // see object
	overlaps   sync.Map // of overlapKey and step
	causes     sync.Map // of overlapKey, and the error that has stopped its exchange
	writes     atomic.Int64
}

func (r *round) selects(name string) bool {
	return len(r.names) == 0 || slices.ContainsFunc(r.names, func(given string) bool { return covers(given, name) })
}

// covers reports whether an object is the one with a given name, or a part of it.
func covers(given, name string) bool { return strings.HasPrefix(name+"/", given+"/") }

// run reconciles those streams of the accounts that pick chooses, under service.mu.
func (r *round) run(ctx context.Context, accounts []*account, pick func(*account, *unit) bool) {
	inParallel(accounts, func(a *account) {
		select {
		case a.turn <- struct{}{}:
			defer func() { <-a.turn }()
		case <-ctx.Done():
			return
		}
		writes := r.writes.Load()
		r.runAccount(ctx, a, pick)
		if r.writes.Load() > writes { // one stream may have given up a subject that another has failed to get
			r.takeOverlaps(a.name)
			r.runAccount(ctx, a, hasFailed)
		}
		if r.releaseSubjects(ctx, a.name) {
			r.runAccount(ctx, a, hasFailed)
		}
	})
}

func (r *round) runAccount(ctx context.Context, a *account, pick func(*account, *unit) bool) {
	var origins, mirrors []*unit // a new mirror takes a setting from its origin
	r.service.mu.Lock()
	for _, u := range a.units {
		switch {
		case !pick(a, u):
		case u.stream.config.Mirror == nil:
			origins = append(origins, u)
		default:
			mirrors = append(mirrors, u)
		}
	}
	r.service.mu.Unlock()
	for _, units := range [][]*unit{origins, mirrors} {
		inParallel(units, func(u *unit) { r.runUnit(ctx, a, u) })
	}
}

func (r *round) runUnit(ctx context.Context, a *account, u *unit) {
	s := r.service
	s.mu.Lock()
	before, isTenant := u.objects, a.isTenant
	isCurrent := s.accounts[a.name] == a && a.byName[u.stream.stream] == u
	isPointless := r.mode == background && r.stillWaits(u)
	if ctx.Err() != nil || !isCurrent || isPointless {
		s.mu.Unlock()
		return
	}
	if r.mode != inspect {
		u.due = false
	}
	s.mu.Unlock()

	after := slices.Clone(before)
	worker := reconciler{round: r, host: s.host, account: a.name, isTenant: isTenant}
	worker.reconcile(ctx, after)
	worker.close()
	if r.mode == inspect && ctx.Err() != nil { // what was known before says more
		return
	}

	s.mu.Lock()
	u.objects = after
	u.due = u.due || u.needsRetry(isTenant)
	s.noteExistenceLocked(a.name, after)
	s.mu.Unlock()
	for i, o := range after {
		if o.state != before[i].state {
			r.logState(ctx, a.name, o, isTenant)
		}
	}
}

// stillWaits reports whether all that is left to do for a stream needs an agreement which this round has not found.
func (r *round) stillWaits(u *unit) bool {
	mayProceed := func(o object) bool { return o.state == waiting && r.objection(o.declaration) == nil }
	return u.has(waiting) && !u.has(unchecked, missing, closed, migrating, failed, unknown) &&
		!slices.ContainsFunc(u.objects, mayProceed)
}

func (r *round) logState(ctx context.Context, account string, o object, isTenant bool) {
	level := slog.LevelWarn
	switch {
	case o.state == matches, o.state == vacant:
		return
	case o.state == unknown, isTenant && o.state != failed: // a forming cluster or a template would flood the log
		level = slog.LevelDebug
	case o.state == waiting, o.state == moving, o.state == closed:
		level = slog.LevelInfo
	}
	r.service.host.Log.Log(ctx, level, "A declared object does not match",
		"name", account+"/"+o.name(), "state", o.state, "detail", o.detail)
}

func inParallel[T any](items []T, do func(T)) {
	var tasks errgroup.Group
	tasks.SetLimit(atOnce)
	for _, item := range items {
		tasks.Go(func() error {
			do(item)
			return nil
		})
	}
	_ = tasks.Wait() // no task fails
}
