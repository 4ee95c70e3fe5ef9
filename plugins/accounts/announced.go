package accounts

import "context"

// announced holds the accounts whose announced changes are not yet applied.
type announced struct {
	accounts map[string]struct{}
	working  bool // a goroutine is applying them
}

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
	for name := range due {
		if err := k.refresh(ctx, name); err != nil {
			k.log.Errorf("Account [%s]: %v", name, err)
		}
	}
}
