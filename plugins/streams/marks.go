package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

const (
	markInterval    = 2 * time.Second
	minMarkInterval = 50 * time.Millisecond // so that the streams of a failed store share a write
)

// markKeeper saves the high-water marks of the streams, and shares them in a cluster. See package highwater.
type markKeeper struct {
	host     streamhost.Host
	tracker  highwater.Tracker
	log      *slog.Logger
	exchange *markExchange // nil on a single server
	wake     chan struct{}
	cancel   context.CancelFunc
	running  sync.WaitGroup
	stores   *store.Stores
	reopened map[string]uint64 // how often each store was reopened, as of the last probe
	failing  bool              // the last save has failed
}

func newMarkKeeper(h streamhost.Host, o *config.Options) *markKeeper {
	table, err := highwater.Open(marksDirectory(o))
	if err != nil {
		h.Log.Warn("Some high-water marks are unknown, so an old copy of a store may go unnoticed", "error", err)
	}
	k := &markKeeper{
		host: h, log: h.Log, wake: make(chan struct{}, 1), stores: h.Stores(), reopened: make(map[string]uint64),
	}
	k.tracker = highwater.Tracker{Table: table, Applies: assignsSequences, Wake: k.signal, Sample: func() {}}
	k.tracker.Probe = func(string) {}
	k.tracker.Announce = func(highwater.ID, highwater.Mark) {}
	if r := h.Replication(); r != nil {
		k.exchange = newMarkExchange(r, &k.tracker)
		k.tracker.Announce = k.exchange.announce
	}
	return k
}

// marksDirectory returns "" if the marks are only in memory.
func marksDirectory(o *config.Options) string {
	if configured.StoreDir(o) {
		return store.Directory(o)
	}
	return ""
}

// assignsSequences reports whether a stream is one of JetStream that numbers its own messages. A mirror fetches what it
// lacks from its origin again.
func assignsSequences(kind string, config []byte) bool {
	var stream struct{ Mirror *struct{} }
	err := json.NewDecoder(bytes.NewReader(config)).Decode(&stream) // in a cluster, more follows the object
	return kind == "js" && err == nil && stream.Mirror == nil
}

func (k *markKeeper) signal() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// start is called once the engine is open.
func (k *markKeeper) start() {
	ctx, cancel := context.WithCancel(context.Background())
	k.cancel = cancel
	if k.exchange != nil {
		k.exchange.start()
		k.exchange.cluster.Transport.Handle(resumableMethod, k.handleResumable)
		k.running.Go(func() { k.resumeWaiting(ctx) })
	}
	k.running.Go(func() { k.run(ctx) })
}

func (k *markKeeper) run(ctx context.Context) {
	ticker := time.NewTicker(markInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			k.probeReopened()
			k.flush()
		case <-k.wake:
			k.flush()
			wait.Sleep(ctx, minMarkInterval)
		case <-ctx.Done():
			return
		}
	}
}

// probeReopened checks all streams of each store that was reopened, since it may have come back with older data.
func (k *markKeeper) probeReopened() {
	for _, status := range k.stores.Statuses() {
		if count := status.Counts.Reopened; count != k.reopened[status.Name] {
			k.reopened[status.Name] = count
			k.tracker.Probe(status.Name)
		}
	}
}

// stop is called once the engine is closed, and saves the last marks.
func (k *markKeeper) stop() {
	k.cancel()
	k.running.Wait()
	k.flush()
	if k.exchange != nil {
		k.exchange.stop()
	}
}

func (k *markKeeper) flush() {
	k.tracker.Sample()
	changes := k.tracker.Unsaved()
	if k.exchange != nil {
		k.exchange.share(changes)
		k.exchange.prune()
	}
	err := k.tracker.Save(changes)
	if err != nil && !k.failing {
		k.log.Warn("Failed to save the high-water marks; retrying", "error", err)
	}
	k.failing = err != nil
}
