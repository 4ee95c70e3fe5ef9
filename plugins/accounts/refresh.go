package accounts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

// announced holds the accounts whose announced changes are not yet applied.
type announced struct {
	accounts map[string]struct{}
	working  bool // a goroutine is applying them
}

// postponed holds the accounts whose changes the resolver has failed to deliver.
type postponed struct {
	accounts map[string]struct{} // not empty while the timer is armed
	timer    clock.Timer
}

// outagePause is the time after which a refresh that has met an outage is repeated.
const outagePause = 2 * time.Second

// Refresh applies the current document of an account, also to live connections. An empty name refreshes every account
// in use. It returns at once.
func (k *Keeper) Refresh(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.due.accounts == nil {
		k.due.accounts = make(map[string]struct{})
	}
	k.due.accounts[name] = struct{}{}
	if !k.due.working {
		k.due.working = true
		go k.refreshDue()
	}
}

// refreshDue applies announced changes until none is left.
func (k *Keeper) refreshDue() {
	for due := k.takeDue(); due != nil; due = k.takeDue() {
		k.refreshAll(due)
	}
}

// takeDue removes and returns the announced accounts, or nil if there are none.
func (k *Keeper) takeDue() map[string]struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	due := k.due.accounts
	k.due = announced{working: due != nil && k.ctx.Err() == nil}
	if !k.due.working {
		return nil
	}
	return due
}

func (k *Keeper) refreshAll(due map[string]struct{}) {
	ctx, cancel := context.WithTimeout(k.ctx, requestTimeout)
	defer cancel()
	if _, all := due[""]; all {
		k.Reload(ctx)
		return
	}
	k.refreshAndLog(ctx, slices.Collect(maps.Keys(due)))
}

// Reload applies the current documents of all loaded accounts, after a configuration reload.
func (k *Keeper) Reload(ctx context.Context) {
	k.mu.Lock()
	names := slices.Collect(maps.Keys(k.known))
	k.scheduleSweepLocked() // the new chain may keep no documents
	k.mu.Unlock()
	k.refreshAndLog(ctx, names)
}

// refreshAndLog is refresh for many accounts, with one pass over the connections.
func (k *Keeper) refreshAndLog(ctx context.Context, names []string) {
	answered := make(map[string]bool)
	var unanswered int
	var failure error
	for _, name := range names {
		if !k.describes(name) {
			k.loadIfNeeded(ctx, name)
			continue
		}
		err := k.update(ctx, name)
		if outage.Is(err) {
			unanswered++
			failure = fmt.Errorf("account %q: %w", name, err)
			continue
		}
		answered[name] = true
		if err != nil {
			k.log.Errorf("Account [%s]: %v", name, err)
		}
	}
	if unanswered > 0 {
		k.log.Errorf("Cannot refresh %d accounts, and will try again: %v", unanswered, failure)
	}
	if len(answered) > 0 {
		k.Recheck(func(id *auth.Identity) bool { return answered[id.Account] })
	}
}

// refresh applies the current document of an account, also to live connections. It ignores an account that nothing
// needs.
func (k *Keeper) refresh(ctx context.Context, name string) error {
	if !k.describes(name) {
		k.loadIfNeeded(ctx, name)
		return nil
	}
	err := k.update(ctx, name)
	k.recheck(name)
	return err
}

// loadIfNeeded loads an account that streams or importers are waiting for. In an outage it tries again later.
func (k *Keeper) loadIfNeeded(ctx context.Context, name string) {
	if !k.needs(name) {
		return
	}
	err := k.Load(ctx, name)
	if err != nil {
		k.log.Debugf("Cannot load %v", err)
	}
	if outage.Is(err) {
		k.postpone(name)
	}
}

// update applies the current document of a loaded account. In an outage the account stays as it is, and is refreshed
// later.
func (k *Keeper) update(ctx context.Context, name string) error {
	a, err := k.resolve(ctx, name)
	switch {
	case err == nil && k.upToDate(a):
		return nil
	case err == nil:
		return k.adopt(ctx, a)
	case isGone(err):
		return k.withdraw(name)
	case outage.Is(err):
		k.postpone(name)
	}
	return err
}

// postpone refreshes an account after a pause.
func (k *Keeper) postpone(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.later.accounts == nil {
		k.later.accounts = make(map[string]struct{})
		k.wheel.Arm(&k.later.timer, outagePause, func(time.Time) { go k.refreshPostponed() })
	}
	k.later.accounts[name] = struct{}{}
}

func (k *Keeper) refreshPostponed() {
	k.mu.Lock()
	names := k.later.accounts
	k.later.accounts = nil
	k.mu.Unlock()
	for name := range names {
		k.Refresh(name)
	}
}

// withdraw closes an account whose document was deleted or has expired.
func (k *Keeper) withdraw(name string) error {
	gone := &auth.Account{Name: name, Expires: k.now()}
	k.mu.Lock()
	e := k.known[name]
	if e == nil { // a reload has claimed the name, or the account is forgotten
		k.mu.Unlock()
		return nil
	}
	k.stopLocked(e)
	e.account, e.updated = gone, k.now()
	err := k.applyDescribedLocked([]account.Definition{closed(name)})
	k.setWithdrawnLocked(name, true)
	k.mu.Unlock()
	if k.Defined != nil {
		k.Defined(gone)
	}
	return err
}

// setWithdrawnLocked ends or restores the server's own subscriptions in an account. The system account keeps them.
func (k *Keeper) setWithdrawnLocked(name string, withdrawn bool) {
	b := k.broker.Load()
	if b == nil || name == b.SystemAccount() {
		return
	}
	if err := contract.Of(b).SetWithdrawn(name, withdrawn); err != nil {
		k.log.Errorf("Account [%s]: %v", name, err)
	}
}
