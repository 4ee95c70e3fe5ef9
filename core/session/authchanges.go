package session

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/auth"
)

// authChanges lists the changes of anything that decides who may log in. A login holds the change that was the latest
// when it began, and so keeps the later ones from the garbage collector. The zero value is ready.
type authChanges struct {
	mu   sync.Mutex // guards last
	last *authChange
}

type authChange struct {
	selects func(*auth.Identity) bool // nil for all identities
	next    atomic.Pointer[authChange]
}

// add records a change that concerns the identities that selects accepts, or all if it is nil.
func (h *authChanges) add(selects func(*auth.Identity) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	previous := h.latestLocked()
	h.last = &authChange{selects: selects}
	previous.next.Store(h.last)
}

func (h *authChanges) latest() *authChange {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latestLocked()
}

func (h *authChanges) latestLocked() *authChange {
	if h.last == nil {
		h.last = new(authChange)
	}
	return h.last
}

// laterOneSelects reports whether a change after c concerns an identity.
func (c *authChange) laterOneSelects(id *auth.Identity) bool {
	for later := c.next.Load(); later != nil; later = later.next.Load() {
		if later.selects == nil || later.selects(id) {
			return true
		}
	}
	return false
}
