package process

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto/frame"
)

const (
	// The plugin's gauge is read again after probeBytes were accepted, or after probeInterval.
	probeBytes    = 256 << 10
	probeInterval = 100 * time.Millisecond
	// unprobedBytes may be accepted before writers wait for that reading.
	unprobedBytes = 1 << 20
	// probePatience limits their wait, so that a frozen plugin holds up no more than its batches.
	probePatience = time.Second
)

// gauge follows the storage.Gauge of a store in a plugin, without a round trip for each batch.
type gauge struct {
	store *store

	mu      sync.Mutex // guards all below
	last    reading
	probing <-chan struct{} // closed when writers need not wait for the running probe; nil if none runs
}

// reading is one answer of the plugin.
type reading struct {
	crowded  bool
	at       time.Time
	accepted int64 // the bytes that the broker had accepted when it asked
}

// crowded is the store's storage.Gauge.
func (g *gauge) crowded() bool {
	accepted := g.store.submitted.Load() + g.store.opening.space.Backlog()
	g.mu.Lock()
	defer g.mu.Unlock()
	unprobed := accepted - g.last.accepted
	mustWait := g.last.crowded || g.last.at.IsZero() || unprobed >= unprobedBytes
	due := mustWait || unprobed >= probeBytes || time.Since(g.last.at) >= probeInterval
	if due && g.probing == nil {
		waiting, release := context.WithTimeout(context.Background(), probePatience)
		g.probing = waiting.Done()
		go g.probe(accepted, release)
	}
	if mustWait {
		probing := g.probing
		g.mu.Unlock()
		<-probing
		g.mu.Lock()
	}
	return g.last.crowded
}

// probe asks the plugin. The call ends with the plugin or the store at the latest. A failure counts as not crowded,
// because the next batch then reports the real cause.
func (g *gauge) probe(accepted int64, release func()) {
	defer release()
	w, _ := g.store.current()
	space := g.store.opening.space
	state := frame.StoreContext{Limit: space.Limit(), Backlog: space.Backlog() + w.pending()}
	var reply frame.Reply
	if g.store.Features().Gauge {
		_ = g.store.ask(context.Background(), &frame.Question{Call: frame.Gauge, Context: state}, &reply)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last = reading{reply.Crowded, time.Now(), accepted}
	g.probing = nil
}
