package accounts

import (
	"context"
	"time"
)

// Described is the current description of an account.
type Described struct {
	Document []byte    // nil if unavailable
	Updated  time.Time // when it was applied
	Expired  bool
	// Incomplete is set if an account that it imports from is missing.
	Incomplete bool
}

// Expired reports whether a loaded account has expired or was deleted. It does not ask the resolver. Internal use: only
// the server needs it.
func (k *Keeper) Expired(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.known[name]
	return e != nil && expired(e.account.Expires, k.now())
}

// Described returns an account's description. It reports false if the account has no document, or has not been loaded
// yet.
func (k *Keeper) Described(ctx context.Context, name string) (Described, bool) {
	k.mu.Lock()
	e := k.known[name]
	if e == nil {
		k.mu.Unlock()
		return Described{}, false
	}
	d := Described{Updated: e.updated, Expired: expired(e.account.Expires, k.now()), Incomplete: !e.incomplete.IsZero()}
	k.mu.Unlock()
	document, err := k.Document(ctx, name)
	if err != nil {
		k.log.Debugf("Account [%s]: %v", name, err)
		return d, true
	}
	d.Document = document
	return d, true
}
