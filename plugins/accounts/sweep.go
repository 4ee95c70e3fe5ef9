package accounts

import (
	"maps"
	"runtime/debug"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// sweepInterval is the time between two searches for unused accounts. An account is forgotten when two in a row find
// it unused, so a caller that has loaded it has at least this long to start using it.
const sweepInterval = 10 * time.Second

// worthReturning is the least number of forgotten accounts whose memory is worth a garbage collection.
const worthReturning = 1000

// sweeps is the state of the search for unused accounts. It is guarded by Keeper.mu.
type sweeps struct {
	timer     clock.Timer
	pending   bool // a sweep is scheduled or running
	forgotten int  // since memory was last returned to the operating system
}

// documentChain is a [Chain] that can tell whether it stores documents.
type documentChain interface{ KeepsDocuments() bool }

// forgetsResolved reports whether the accounts of the resolver are forgotten while they are unused.
func (k *Keeper) forgetsResolved() bool {
	chain, canTell := k.Chain.(documentChain)
	return canTell && !chain.KeepsDocuments()
}

func (k *Keeper) scheduleSweepLocked() {
	hasCandidates := len(k.live.byName) > 0 || len(k.known) > 0 && k.forgetsResolved()
	if !k.sweeps.pending && hasCandidates && k.ctx.Err() == nil {
		k.sweeps.pending = true
		k.wheel.Arm(&k.sweeps.timer, sweepInterval, func(time.Time) { go k.sweep() })
	}
}

// sweep forgets the accounts that have been unused since the last sweep.
func (k *Keeper) sweep() {
	wasIdle := k.markIdle()
	for name := range wasIdle {
		if k.isUsed(name) {
			k.touch(name)
		}
	}

	k.mu.Lock()
	unused := make(map[string]bool)
	for name := range wasIdle {
		if wasIdle[name] && k.isIdleLocked(name) {
			unused[name] = true
		}
	}
	k.spareExportersLocked(unused)
	forgotten := slices.Collect(maps.Keys(unused))
	k.forgetLocked(forgotten)
	k.sweeps.forgotten += len(forgotten)
	hasShrunk := k.sweeps.forgotten >= max(len(k.live.byName)+len(k.known), worthReturning)
	if hasShrunk {
		k.sweeps.forgotten = 0
	}
	k.sweeps.pending = false
	k.scheduleSweepLocked()
	k.mu.Unlock()
	k.report(forgotten...)
	if hasShrunk {
		debug.FreeOSMemory() // a quiet server would keep it for minutes
	}
}

// markIdle marks all accounts that may be forgotten as idle, and returns for each whether it already was.
func (k *Keeper) markIdle() map[string]bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	wasIdle := make(map[string]bool, len(k.live.byName))
	for name, i := range k.live.byName {
		wasIdle[name] = i.idle
		i.idle = true
	}
	if k.forgetsResolved() {
		for name, e := range k.known {
			wasIdle[name] = e.idle
			e.idle = true
		}
	}
	return wasIdle
}

// touch keeps a loaded account for at least another sweepInterval.
func (k *Keeper) touch(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := k.live.byName[name]; i != nil {
		i.idle = false
	}
	if e := k.known[name]; e != nil {
		e.idle = false
	}
}

func (k *Keeper) isIdleLocked(name string) bool {
	i, e := k.live.byName[name], k.known[name]
	return i != nil && i.idle || e != nil && e.idle
}

// spareExportersLocked takes those accounts out of unused that a remaining account imports from, directly or through
// others. Unused accounts that import only from each other are forgotten together.
func (k *Keeper) spareExportersLocked(unused map[string]bool) {
	var remaining []*entry // a template imports only from configured accounts
	for name, e := range k.known {
		if !unused[name] {
			remaining = append(remaining, e)
		}
	}
	for n := 0; n < len(remaining); n++ {
		for _, m := range remaining[n].account.Imports {
			if exporter := k.known[m.Account]; exporter != nil && unused[m.Account] {
				remaining = append(remaining, exporter)
			}
			delete(unused, m.Account)
		}
	}
}

func (k *Keeper) forgetLocked(names []string) {
	for _, name := range names {
		if i := k.live.byName[name]; i != nil {
			i.template.accounts--
			delete(k.live.byName, name)
		}
		if e := k.known[name]; e != nil {
			k.stopLocked(e)
			k.setWithdrawnLocked(name, false)
			delete(k.known, name)
		}
	}
	k.removeLocked(names)
}

// isUsed reports whether an account has connections, interest or streams.
func (k *Keeper) isUsed(name string) bool {
	if b := k.broker.Load(); b != nil && b.Sessions().UsesAccount(name) {
		return true
	}
	return k.InUse != nil && k.InUse(name)
}
