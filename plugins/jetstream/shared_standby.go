package jetstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

const (
	// standbyInterval is the time between two trials of a store by a standby, and standbyRetry that after a failure.
	standbyInterval, standbyRetry = 30 * time.Second, 2 * time.Second
	standbyTimeout                = 10 * time.Second
)

// standbyTrials has what a standby has found when it has tried its login to each shared store. It is safe for
// concurrent use.
type standbyTrials struct {
	mu      sync.Mutex
	byStore map[string]*standbyTrial
}

type standbyTrial struct {
	due       time.Time
	isRunning bool
	failure   error
}

// startDue tries the stores that another server has open, each at its time, and forgets all others.
func (t *standbyTrials) startDue(r *sharedReach) {
	group := r.cluster.Meta
	stores := slices.DeleteFunc(r.stores.Shared(), func(name string) bool {
		grant := group.Owner(name)
		return grant.Owner == "" || grant.Owner == group.Name() || grant.DataID == ""
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	next := make(map[string]*standbyTrial)
	for _, name := range stores {
		trial := t.byStore[name]
		if trial == nil {
			trial = new(standbyTrial)
		}
		next[name] = trial
		if !trial.isRunning && !time.Now().Before(trial.due) {
			trial.isRunning = true
			go t.run(r, name, trial)
		}
	}
	t.byStore = next
}

func (t *standbyTrials) run(r *sharedReach, name string, trial *standbyTrial) {
	ctx, cancel := context.WithTimeout(r.ctx, standbyTimeout)
	defer cancel()
	err := r.probe(ctx, storeProbe{Store: name})
	if provesNothing(err) {
		err = nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	trial.isRunning = false
	trial.failure = err
	trial.due = time.Now().Add(standbyInterval)
	if err != nil {
		trial.due = time.Now().Add(standbyRetry)
	}
}

// sqlError is an error of PostgreSQL.
type sqlError interface {
	error
	SQLState() string
}

// crowdedError is an error of MySQL that refuses a connection because there are too many.
type crowdedError interface {
	error
	TooManyConnections()
}

// provesNothing reports whether a trial has failed for a reason that a takeover does not have: the driver cannot be
// tried without harm, or the owner has all connections that the database allows.
func provesNothing(err error) bool {
	const tooManyConnections = "53300"
	refusal, isSQL := errors.AsType[sqlError](err)
	_, isCrowded := errors.AsType[crowdedError](err)
	return errors.Is(err, storefault.ErrMayTakeOver) || isCrowded || isSQL && refusal.SQLState() == tooManyConnections
}

// restart follows a reload, which may have changed the settings.
func (t *standbyTrials) restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byStore = nil
}

// amend gives a failed trial to each store of which nothing worse is known.
func (t *standbyTrials) amend(conditions []wiring.PluginCondition) []wiring.PluginCondition {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, trial := range t.byStore {
		i := slices.IndexFunc(conditions, func(c wiring.PluginCondition) bool {
			return c.Name == doctor.StoreName(name) && c.State == diagnosis.Serving
		})
		if i >= 0 && trial.failure != nil {
			conditions[i].Condition = diagnosis.Wait("its database",
				fmt.Sprintf("could not be taken over by this server, if its owner stopped: %.300v", trial.failure),
				diagnosis.StoreAdvice(trial.failure, "If its database is up, check this server's settings."))
		}
	}
	return conditions
}
