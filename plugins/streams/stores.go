package streams

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/storage"
)

// predecessorShutdown is how long a start waits for the last owner of a store, beyond that server's lame duck mode.
const predecessorShutdown = 30 * time.Second

// storeManager owns the configured stores and the private store directory.
type storeManager struct {
	streamhost.Host
	stores   *store.Stores
	reloader *storeReloader
	private  privateDir // usually zero
}

func storesComponent(h streamhost.Host, reloader *storeReloader) module.Component {
	m := &storeManager{Host: h, reloader: reloader}
	module.Provide[wiring.ReloadNotes](h.Contract(), func() []string { return reloader.notes })
	module.Provide[wiring.PrivateStoreDir](h.Contract(), func() string { return m.private.path })
	module.Provide[wiring.StoreChange](h.Contract(), checkStoreChange)
	module.Provide[wiring.Backup](h.Contract(), http.HandlerFunc(m.serveBackup))
	return module.Component{
		Name:     "stores",
		Stage:    module.BeforeBroker,
		Start:    m.start,
		Prepare:  m.Prepare,
		Stop:     m.stop,
		LameDuck: func() { m.stores.AnnounceShutdown() },
		Monitor:  func(s *monitor.Source) { s.Stores, s.IndexCache = m.stats, m.indexCacheStats },
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{
				system.About(wiring.Storez.Serve(m.answerStorez)),
				system.About(streamhost.Inspect.Serve(m.inspect)).Slowly(),
			}
		},
	}
}

func checkStoreChange(old, next *config.Options, plugins *host.Plugins) ([]string, error) {
	before, err := store.NewPlan(old, plugins)
	if err != nil {
		return nil, err
	}
	after, err := store.NewPlan(next, plugins)
	if err != nil {
		return nil, err
	}
	return before.ReloadWarnings(after), before.CheckReload(after)
}

func (m *storeManager) start(ctx context.Context, o *config.Options) error {
	m.stores = store.NewStores(m.Plugins(), m.Clock, m.Process().PluginLog)
	module.Provide(m.Contract(), m.stores)
	context.AfterFunc(m.Context, m.stores.AnnounceShutdown)
	ctx = storefault.WithOwnerWait(ctx, storefault.OwnerWait{
		Limit: o.LameDuck.Duration + predecessorShutdown, Pausing: m.Process().QuitIfLameDuck,
	})
	if err := wiring.ApplyInitial(ctx, m, o); err != nil {
		if _, damaged := errors.AsType[*storage.DamageError](err); damaged {
			m.Logger.Errorf("A store is damaged; `trellis doctor -c FILE` says what to do")
		}
		return fmt.Errorf("cannot open the storage: %w", err)
	}
	return nil
}

// Prepare opens the stores. Without a configured directory it may choose a private one, which it records in
// next.StoreDir; see privatedir.go.
func (m *storeManager) Prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	ctx = storefault.WithReplaceable(ctx, m.replaceable)
	switch {
	case configured.StoreDir(next) || !needsStore(next):
		return m.reloader.prepare(ctx, next)
	case m.Process().TemporaryStore:
		return m.prepareTemporary(ctx, next)
	case next.Storage != nil || old != nil && needsStore(old):
		return m.reloader.prepare(ctx, next)
	}
	return m.prepareUnconfigured(ctx, next)
}

func needsStore(o *config.Options) bool {
	return o.Storage != nil || configured.JetStream(o) || o.Deployments != nil
}

// stop closes the stores, and removes the private directory if it is temporary, or new and still empty.
func (m *storeManager) stop(ctx context.Context) {
	statuses := m.stores.Statuses()
	empty := len(statuses) > 0 && !slices.ContainsFunc(statuses, func(s store.Status) bool { return s.Logs > 0 })
	m.stores.Close(ctx)
	switch {
	case m.private.path == "":
	case m.Process().TemporaryStore, empty && m.private.isNew && m.Options().Deployments == nil:
		if err := m.private.remove(); err != nil {
			m.Logger.Warnf("Cannot remove the private store directory: %v", err)
		}
	case !empty:
		m.Logger.Noticef("Streams remain in the private directory %q", m.private.path)
	}
}

func (m *storeManager) indexCacheStats() *monitor.IndexCache {
	if len(m.stores.Statuses()) == 0 {
		return nil
	}
	stats := monitor.IndexCache(m.stores.IndexCache().Stats())
	return &stats
}

// answerStorez returns the stores as /storez lists them.
func (m *storeManager) answerStorez(struct{}) (wiring.StoreList, error) {
	return wiring.StoreList{Stores: append([]monitor.Store{}, m.stats()...)}, nil
}

func (m *storeManager) stats() []monitor.Store {
	var all []monitor.Store
	for _, s := range m.stores.Statuses() {
		stats := monitor.Store{
			Name: s.Name, Driver: s.Driver, Class: s.Class.String(), Sealed: s.Sealed, State: s.Phase,
			Logs: s.Logs, Waiting: s.Waiting, Epoch: s.Epoch,
			Batches: s.Counts.Batches, Records: s.Counts.Records, Bytes: s.Counts.Bytes,
			Refused: s.Counts.Refused, Reopened: s.Counts.Reopened, CallTime: s.BatchTime,
			Verified: s.Scrub.Bytes, Damaged: s.Counts.Damaged + s.Scrub.Damaged + uint64(len(s.Damage)),
			Objects: objectStats(s.Remote),
		}
		if refused, found := module.Find[wiring.RefusedMessages](m.Contract()); found {
			stats.RefusedMessages = refused(s.Name)
		}
		if s.Cause != nil {
			stats.Reason = s.Cause.Error()
		}
		all = append(all, stats)
	}
	for name, logs := range m.stores.Missing() {
		reason := "the store is not configured"
		if m.stores.Locked(name) {
			reason = "the store's encryption key is missing or wrong"
		}
		all = append(all, monitor.Store{Name: name, State: "offline", Reason: reason, Logs: logs})
	}
	addMoves(all, newsworthyMoves(m.Host))
	slices.SortFunc(all, func(a, b monitor.Store) int { return strings.Compare(a.Name, b.Name) })
	return all
}
