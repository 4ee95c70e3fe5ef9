package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// probeTimeout bounds the read that tests a store before its removal.
	probeTimeout = 5 * time.Second
	// failedCloseTimeout bounds how long a reload waits for the pending writes of a store that has failed.
	failedCloseTimeout = 5 * time.Second
)

// storeUsers is what a reload needs to know of the parts of a server that keep data in its stores.
type storeUsers interface {
	// Held names the live data in a store, or returns "".
	Held(store string) string
	// Vacate is Held for a store that is about to close. If it returns "", no data arrives until the reload has ended.
	// Of a store that has failed, it names only what the server cannot run without.
	Vacate(store string, failed bool) string
	// Note passes a line on to the requester of the reload.
	Note(line string)
}

// noUsers stands for a server that serves nothing yet.
type noUsers struct{}

func (noUsers) Held(string) string         { return "" }
func (noUsers) Vacate(string, bool) string { return "" }
func (noUsers) Note(string)                {}

// checkLiveData refuses to close a store with live data, or to change its driver. It runs before any store is opened,
// because opening a database under a new name would fence the store that has it now.
func (c *change) checkLiveData(ctx context.Context) error {
	current := c.stores.plan
	for i := range current.Stores {
		old := &current.Stores[i]
		managed, next := c.stores.open[old.Name], c.plan.find(old.Name)
		switch {
		case managed == nil:
		case next == nil:
			if held := c.users.Vacate(old.Name, managed.store.hasFailed(ctx)); held != "" {
				return fmt.Errorf("store %q still holds %s, so a reload cannot close it.\n  %s",
					old.Name, held, removalAdvice(current, c.plan, old))
			}
		case changesDriver(old, next):
			err := driverChangeError(c.plan, old, c.users.Held(old.Name))
			return fmt.Errorf("%v: store %q: %w", next.Pos, next.Name, err)
		}
	}
	return nil
}

func changesDriver(old, next *Planned) bool {
	return old.Driver.Describe().Name != next.Driver.Describe().Name || (old.origin == "") != (next.origin == "")
}

// hasFailed reports whether a store no longer serves its data.
func (s *Store) hasFailed(ctx context.Context) bool {
	status := s.Status()
	isOffline := status.Phase == offline.String()
	if !s.persistent() { // closing it destroys what a full or slow store still has
		return isOffline && !errors.Is(status.Cause, storage.ErrFull)
	}
	if isOffline || errors.Is(status.Cause, errStalled) {
		return true
	}
	// An idle store has not noticed that its database is down. A slow response is no proof of that.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := s.Logs(ctx, storage.LogID{}, 1)
	return err != nil && ctx.Err() == nil
}

// closeRemoved closes a store that has left the configuration.
func (s *Stores) closeRemoved(managed *managedStore) {
	ctx := context.Background()
	if managed.store.Status().Cause != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, failedCloseTimeout)
		defer cancel()
	}
	s.closeAndRecord(ctx, managed)
	if managed.planned.shared {
		s.forgetShared(managed.planned.Name)
	}
	s.log.Info("Storage closed", "store", managed.planned.Name)
}

// reportLeftBehind says what stays in the store that was the default one before the reload.
func (c *change) reportLeftBehind(before *Plan) {
	from, to := formerDefault(before, c.plan)
	if from == nil {
		return
	}
	held := c.users.Held(from.Name)
	if held == "" {
		return
	}
	note := c.plan.leftBehindNote(from, to, held)
	c.users.Note(note)
	if from.Name != Implicit { // every start and reload logs what the implicit store holds
		c.stores.log.Warn(note)
	}
}

// formerDefault returns the store that loses the default role but keeps its data, and the one that gets the role.
// Both are nil if there is no such store.
func formerDefault(before, next *Plan) (from, to *Planned) {
	from, to = next.includeImplicit().find(before.Of(Default)), next.find(next.Of(Default))
	if from == nil || to == nil || from.Name == to.Name || next.moveTarget(from.Name) != "" {
		return nil, nil
	}
	return from, to
}

// ReloadWarnings returns what a reload from p to next does only if the stores hold data. Internal use: only
// --test_reload needs it.
func (p *Plan) ReloadWarnings(next *Plan) (warnings []string) {
	if len(next.Stores) == 0 { // nothing serves streams any more
		return nil
	}
	for i := range p.Stores {
		if old := &p.Stores[i]; old.Name != Implicit && next.find(old.Name) == nil {
			warnings = append(warnings, fmt.Sprintf(
				"the reload is refused if store %q holds data, which this check cannot see. %s",
				old.Name, removalAdvice(p, next, old)))
		}
	}
	if from, to := formerDefault(p, next); from != nil {
		warnings = append(warnings, p.leftBehindNote(from, to, "any existing streams"))
	}
	return warnings
}
