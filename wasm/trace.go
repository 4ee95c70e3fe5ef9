package wasm

import (
	"context"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/scratch"
)

// A message that is only traced must leave a guest as it was. The state that the host keeps gets an overlay. The memory
// of a stateful guest, which includes the variables of a script, is copied to an instance that ends with the call.

// TracesWithoutEffects reports whether the guest's own state is safe from traces. Its files cannot be copied, and its
// memory may refer to open ones.
func (t *transformer) TracesWithoutEffects() bool { return !t.plugin.grants.files.given() }

// instancesFor returns the instances for a call about an account's messages. The caller must call done after it.
func (t *transformer) instancesFor(ctx context.Context, account string) (_ *pool, done func()) {
	originals, space := t.pool(account), scratch.From(ctx)
	if space == nil || t.shared != nil || !t.TracesWithoutEffects() {
		return originals, func() {}
	}
	latest := scratch.Of[atomic.Pointer[snapshot]](space, t, account) // after the trace's previous call
	copies := newPool(1, func() (*instance, error) {
		s := latest.Load()
		if s == nil {
			// The pool hands out the instance that was used last, which the next real message gets too.
			original, err := originals.take(ctx)
			if err != nil {
				return nil, err
			}
			s = original.snapshot()
			originals.put(original)
		}
		return s.restore(t.statefulProgram(), t.hostState)
	})
	return copies, func() {
		if i := copies.awaitIdle(ctx); i != nil {
			latest.Store(i.snapshot())
			copies.discard(i)
		}
		copies.close()
	}
}

// stateOverlay is what a trace has put into the state of one account. The lock of the hostState guards it.
type stateOverlay struct {
	values map[string][]byte // an empty one is deleted
	growth int64             // of the state's size
}

// overlay returns the overlay for the instance's current call, or nil if that is for real messages.
func (i *instance) overlay() *stateOverlay {
	space := scratch.From(i.calling)
	if space == nil {
		return nil
	}
	return scratch.Of[stateOverlay](space, i.hostState, i.account)
}

// get returns the value of a key in a state with the overlay, which may be nil.
func (o *stateOverlay) get(state map[string][]byte, key []byte) (value []byte, found bool) {
	if o != nil {
		if value, changed := o.values[string(key)]; changed {
			return value, len(value) > 0
		}
	}
	value, found = state[string(key)]
	return value, found
}

// put sets the value of a key, and reports false if the state would grow by more than room.
func (o *stateOverlay) put(state map[string][]byte, key, value []byte, room int64) bool {
	old, _ := o.get(state, key)
	growth := o.growth + entrySize(key, value) - entrySize(key, old)
	if growth > room {
		return false
	}
	o.growth = growth
	if _, isReal := state[string(key)]; len(value) == 0 && !isReal { // such keys would fill the overlay for free
		delete(o.values, string(key))
		return true
	}
	if o.values == nil {
		o.values = make(map[string][]byte)
	}
	o.values[string(key)] = append([]byte(nil), value...)
	return true
}
