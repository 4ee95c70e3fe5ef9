package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// reclaimUsers are those who hold data of a store that is replaced.
type reclaimUsers interface {
	// WhileServing runs do while no reload is under way.
	WhileServing(ctx context.Context, do func() error) error
	// StoreClosed and StoreOpened are called within do.
	StoreClosed(name string)
	StoreOpened(name string)
}

var (
	errNotLost      = errors.New("the store has not been taken over, or has been reconfigured meanwhile")
	errNotContinued = errors.New("it lacks writes of this server, so it may be another database")
)

// Reclaim opens a store again that another process has taken over, and puts it in the place of the fenced one. It fails
// while that process runs, and if the driver cannot tell. Internal use: only the server needs it.
func Reclaim(ctx context.Context, stores *Stores, name string, users reclaimUsers) error {
	stores.mu.RLock()
	lost := stores.open[name]
	plan, catalogue := stores.plan, stores.catalogue
	stores.mu.RUnlock()
	if lost == nil || lost.planned.shared || !errors.Is(lost.store.Status().Cause, storage.ErrFenced) {
		return errNotLost
	}
	planned := plan.find(name)
	if !honoursClaims(planned.Driver.Describe()) { // two servers would take the store from each other for ever
		return fmt.Errorf("%w: stop the other server, and restart this one", storefault.ErrMayTakeOver)
	}
	opening := storage.WithSpace(storage.RequireExisting(ctx), storage.Space{Limit: stores.limit.Load})
	opening = withRole(pagecache.With(opening, stores.cache), claim.Returning)
	// The other process may have deleted streams, so logs of the catalogue may be missing.
	fresh, logs, err := planned.openListed(opening, stores.clock, stores.log, catalogue, true)
	if fresh == nil {
		return err
	}
	next := &managedStore{planned: *planned, store: fresh}
	if err == nil || fresh.continues(lost.store) {
		err = fresh.Finished(ctx)
	} else {
		err = errors.Join(errNotContinued, err)
	}
	if err == nil && fresh.Successor() != "" {
		err = fresh.oldCopyError()
	}
	if err == nil {
		err = users.WhileServing(ctx, func() error {
			if stores.plan != plan || stores.open[name] != lost {
				return errNotLost
			}
			return replaceLost(ctx, stores, next, logs, users)
		})
	}
	if err != nil {
		stores.closeStore(context.WithoutCancel(ctx), next)
	}
	return err
}

// continues reports whether a store was opened with all durable writes of an earlier opening.
func (s *Store) continues(earlier *Store) bool {
	earlier.mu.Lock()
	durable := earlier.durable
	earlier.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return durable.within(s.opening.Previous)
}

func replaceLost(ctx context.Context, stores *Stores, next *managedStore, logs []labeledLog, users reclaimUsers) error {
	name := next.planned.Name
	stores.mu.Lock()
	lost := stores.open[name]
	delete(stores.open, name)
	stores.mu.Unlock()
	lost.scrub.stop()
	_, _ = lost.store.Close(ctx) // a fenced store cannot be closed properly
	users.StoreClosed(name)
	if err := stores.reconcileCatalogue(next.store, logs); err != nil {
		stores.log.Error("The catalogue of logs could not be written", "error", err)
	}
	next.scrub = startScrubber(next.store, next.planned.Scrub)
	stores.mu.Lock()
	stores.open[name] = next
	stores.mu.Unlock()
	stores.logOpened(next)
	users.StoreOpened(name)
	return nil
}
