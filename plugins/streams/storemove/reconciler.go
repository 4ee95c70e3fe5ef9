package storemove

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/store"
)

const (
	// The pause between two checks of a move doubles while its state stays the same. An attempt that fails may have
	// copied much, so its limit is higher.
	firstCheckPause = 250 * time.Millisecond
	maxCheckPause   = 10 * time.Second
	maxFailurePause = time.Minute
	// progressLogInterval is the least time between two lines of progress.
	progressLogInterval = 5 * time.Second
)

// Reconciler runs the moves that move_from asks for, one at a time. It is safe for concurrent use.
type Reconciler struct {
	stores *store.Stores
	self   string // the server's ID
	gather func(Request) ([]Report, error)
	erase  func(context.Context)
	log    *slog.Logger
	wake   chan struct{}

	mu    sync.Mutex
	moves map[Selection]trackedMove
}

// trackedMove is what the reconciler knows of one move. The zero value is due.
type trackedMove struct {
	status  Status
	fresh   bool      // the status is from after the last reload
	repeats int       // checks in a row that have found this state, or have failed
	due     time.Time // of the next check
	logged  time.Time
}

// NewReconciler returns the reconciler of the server with the ID self. gather returns the reports of all servers.
// erase is called when the implicit store has moved, and may close it.
func NewReconciler(
	stores *store.Stores, self string, gather func(Request) ([]Report, error), erase func(context.Context),
	log *slog.Logger,
) *Reconciler {
	return &Reconciler{
		stores: stores, self: self, gather: gather, erase: erase, log: log,
		wake: make(chan struct{}, 1), moves: make(map[Selection]trackedMove),
	}
}

func selectionOf(move store.PlannedMove) Selection { return Selection{From: move.From, To: move.To} }

// isConfigured reports whether the active configuration asks for a move.
func isConfigured(stores *store.Stores, q Selection) bool {
	return slices.ContainsFunc(stores.Moves(), func(move store.PlannedMove) bool { return selectionOf(move) == q })
}

// Run works until ctx ends. It keeps checking a move that is done, because clients can fill its source again.
func (r *Reconciler) Run(ctx context.Context) {
	for ctx.Err() == nil {
		move, found := r.next()
		var due <-chan time.Time
		if found {
			due = time.After(time.Until(r.tracked(selectionOf(move)).due))
		}
		select {
		case <-due:
			r.check(ctx, move)
		case <-r.wake:
			r.expire() // a check that overlapped the reload has set a later time
		case <-ctx.Done():
		}
	}
}

// next returns the move whose check is due first.
func (r *Reconciler) next() (move store.PlannedMove, found bool) {
	moves := r.stores.Moves()
	if len(moves) == 0 {
		return move, false
	}
	return slices.MinFunc(moves, func(a, b store.PlannedMove) int {
		return r.tracked(selectionOf(a)).due.Compare(r.tracked(selectionOf(b)).due)
	}), true
}

func (r *Reconciler) tracked(q Selection) trackedMove {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.moves[q]
}

// Reloaded has all moves checked again. Call it when the stores have the new configuration.
func (r *Reconciler) Reloaded() {
	r.expire()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// expire makes all moves due, and forgets those that have left the configuration.
func (r *Reconciler) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.moves, func(q Selection, _ trackedMove) bool { return !isConfigured(r.stores, q) })
	for q, move := range r.moves {
		r.moves[q] = trackedMove{status: move.status, logged: move.logged}
	}
}

func (r *Reconciler) check(ctx context.Context, move store.PlannedMove) {
	q := selectionOf(move)
	var status Status
	switch offline := r.stores.Missing()[q.From]; {
	case hasStore(r.stores, q.From):
		a := attempt{Selection: q, self: r.self, gather: r.gather, last: r.tracked(q).status, progress: r.update}
		if a.last.State == "" && move.Warning != "" {
			r.log.Warn(move.Warning)
		}
		status = a.run(ctx)
		if status.State == Done && q.From == store.Implicit {
			r.erase(ctx)
		}
	case r.stores.Locked(q.From):
		status = q.status(Failed, "its key is missing or wrong")
	case offline > 0:
		status = q.status(Failed, fmt.Sprintf("it holds %d logs, but is not configured; put its block back", offline))
	case r.tracked(q).fresh && r.tracked(q).status.State == Done: // the source was erased
		status = r.tracked(q).status
	default:
		status = q.status(NoSource, move.Warning)
	}
	if ctx.Err() == nil {
		r.update(status)
	}
}

// update records a status, logs it if it is news, and schedules the next check.
func (r *Reconciler) update(status Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !isConfigured(r.stores, status.Selection) {
		return
	}
	move := r.moves[status.Selection]
	sameState := status.State == move.status.State
	tooSoon := sameState && status.State == Moving && time.Since(move.logged) < progressLogInterval
	if status != move.status && !tooSoon {
		r.logStatus(status)
		move.logged = time.Now()
	}
	limit := maxCheckPause
	switch status.State {
	case Moving:
		limit = time.Second // a server that does not coordinate polls for the progress
	case Failed:
		limit = maxFailurePause
		move.repeats++
	default:
		move.repeats++
		if !sameState {
			move.repeats = 0
		}
	}
	move.status = status
	move.fresh = true
	move.due = time.Now().Add(wait.Delay(firstCheckPause, limit, move.repeats))
	r.moves[status.Selection] = move
}

func (r *Reconciler) logStatus(status Status) {
	doubtful := status.State == NoSource && status.Detail != ""
	if status.State == Failed || status.State == Held || doubtful {
		r.log.Warn(status.String())
	} else {
		r.log.Info(status.String())
	}
}

// Statuses returns the status of each configured move.
func (r *Reconciler) Statuses() (statuses []Status) {
	for _, move := range r.stores.Moves() {
		q := selectionOf(move)
		status := r.tracked(q).status
		if status.State == "" {
			status = q.status(Waiting, "it has not had its turn yet")
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// AwaitCheck waits until each move has been checked since the last reload, or until ctx ends.
func (r *Reconciler) AwaitCheck(ctx context.Context) {
	stale := func(move store.PlannedMove) bool { return !r.tracked(selectionOf(move)).fresh }
	for slices.ContainsFunc(r.stores.Moves(), stale) {
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// Describe adds this server's view of a move to its report.
func (r *Reconciler) Describe(q Selection, report *Report) {
	report.HasSource = hasStore(r.stores, q.From)
	for _, status := range r.Statuses() {
		if status.Selection == q {
			report.Status = &status
		}
	}
}
