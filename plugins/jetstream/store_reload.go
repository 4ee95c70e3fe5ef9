package jetstream

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// storeFollower implements streamhost.StoreFollower.
type storeFollower struct{ js *JetStream }

func (f storeFollower) StoreClosed(ctx context.Context, store string, streams []*engine.Stream) {
	js := f.js
	if js.cluster != nil {
		js.Controller().StoreClosed(ctx, store)
		return
	}
	js.enableMu.Lock()
	defer js.enableMu.Unlock()
	for name, closed := range streamsByAccount(streams) {
		if a := js.account(name); a != nil {
			a.takeOffline(closed)
			continue
		}
		isClosed := func(e *engine.Stream) bool { return slices.Contains(closed, e) }
		js.mu.Lock()
		js.setUnservedLocked(name, slices.DeleteFunc(js.unserved[name], isClosed))
		js.mu.Unlock()
	}
}

func (f storeFollower) StoreReturned(store string, streams []*engine.Stream, replicas []engine.StoredReplica) {
	js := f.js
	js.enableMu.Lock()
	defer js.enableMu.Unlock()
	if js.cluster != nil {
		for _, a := range js.enabledAccounts() {
			a.forgetOfflineIn(store)
		}
		js.Controller().StoreReturned(streams, replicas)
		return
	}
	for name, returned := range streamsByAccount(streams) {
		if a := js.account(name); a != nil {
			a.resume(js.dropShadowed(returned))
			continue
		}
		js.mu.Lock()
		js.unserved[name] = append(js.unserved[name], returned...)
		slices.SortStableFunc(js.unserved[name], func(a, b *engine.Stream) int {
			return a.Created().Compare(b.Created())
		})
		js.mu.Unlock()
	}
}

// streamsByAccount groups JetStream's streams among those of the engine.
func streamsByAccount(streams []*engine.Stream) map[string][]*engine.Stream {
	grouped := make(map[string][]*engine.Stream)
	for _, e := range streams {
		if name := e.Name(); name.Kind == frontendKind {
			grouped[name.Account] = append(grouped[name.Account], e)
		}
	}
	return grouped
}

// withoutStore returns the streams of an account whose store is not configured.
func (js *JetStream) withoutStore(account string) (streams []engine.OfflineStream) {
	for _, s := range js.Engine.Offline() {
		if s.Name.Kind == frontendKind && s.Name.Account == account {
			streams = append(streams, s)
		}
	}
	return streams
}

// takeOffline stops serving streams whose store has closed.
func (a *account) takeOffline(closed []*engine.Stream) {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	a.mu.Lock()
	maps.DeleteFunc(a.offline, func(_ string, o offlineStream) bool { return slices.Contains(closed, o.engine) })
	for _, s := range a.js.withoutStore(a.name) {
		a.offline[s.Name.Stream] = offlineStream{reason: storeNotConfigured(s.Store)}
	}
	a.mu.Unlock()
	for _, e := range closed {
		if s, err := a.stream(e.Name().Stream); err == nil && s.engine == e {
			s.close()
			a.remove(s)
		}
	}
}

// resume serves streams whose store has returned.
func (a *account) resume(returned []*engine.Stream) {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	for _, e := range returned {
		name := e.Name().Stream
		a.mu.Lock()
		delete(a.offline, name)
		a.mu.Unlock()
		if a.serves(name) {
			a.js.Log.Error("A stream is not served: another one has its name", "account", a.name, "stream", name)
		} else if err := a.recoverStream(e); err != nil {
			a.js.Log.Error("Failed to recover a stream", "account", a.name, "stream", name, "error", err)
		}
	}
}

// forgetOfflineIn forgets the streams that were offline for lack of a store.
func (a *account) forgetOfflineIn(store string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.offline, func(_ string, o offlineStream) bool { return o.reason == storeNotConfigured(store) })
}
