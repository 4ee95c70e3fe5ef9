package accounts

import (
	"maps"
	"runtime/debug"
	"slices"
	"time"
)

// sweepInterval is the time between two searches for unused accounts of templates. An account is forgotten when two in
// a row find it unused, so a caller that has loaded it has at least this long to start using it.
const sweepInterval = 10 * time.Second

// worthReturning is the least number of forgotten accounts whose memory is worth a garbage collection.
const worthReturning = 1000

func (k *Keeper) scheduleSweepLocked() {
	if !k.live.sweeping && len(k.live.byName) > 0 && k.ctx.Err() == nil {
		k.live.sweeping = true
		k.wheel.Arm(&k.live.sweep, sweepInterval, func(time.Time) { go k.sweep() })
	}
}

// sweep forgets the accounts that have been unused since the last sweep.
func (k *Keeper) sweep() {
	wasIdle := k.markIdle()
	used := slices.DeleteFunc(slices.Collect(maps.Keys(wasIdle)), func(name string) bool { return !k.isUsed(name) })

	k.mu.Lock()
	for _, name := range used {
		if i := k.live.byName[name]; i != nil {
			i.idle = false
		}
	}
	var forgotten []string
	for name, i := range k.live.byName {
		if i.idle && wasIdle[name] && !k.set.HasImporters(name) {
			forgotten = append(forgotten, name)
			i.template.accounts--
			delete(k.live.byName, name)
		}
	}
	k.removeLocked(forgotten)
	k.live.forgotten += len(forgotten)
	hasShrunk := k.live.forgotten >= max(len(k.live.byName), worthReturning)
	if hasShrunk {
		k.live.forgotten = 0
	}
	k.live.sweeping = false
	k.scheduleSweepLocked()
	k.mu.Unlock()
	k.report(forgotten...)
	if hasShrunk {
		debug.FreeOSMemory() // a quiet server would keep it for minutes
	}
}

// markIdle marks all live accounts as idle, and returns for each whether it already was.
func (k *Keeper) markIdle() map[string]bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	wasIdle := make(map[string]bool, len(k.live.byName))
	for name, i := range k.live.byName {
		wasIdle[name] = i.idle
		i.idle = true
	}
	return wasIdle
}

// isUsed reports whether an account has connections, interest or streams.
func (k *Keeper) isUsed(name string) bool {
	if b := k.broker.Load(); b != nil && b.Sessions().UsesAccount(name) {
		return true
	}
	return k.InUse != nil && k.InUse(name)
}
