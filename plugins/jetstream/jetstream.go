package jetstream

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/streamlist"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// Options are the dependencies and the initial settings of a [JetStream].
type Options struct {
	Broker *broker.Broker
	// Engine must be open. The caller closes it, after the JetStream.
	Engine *engine.Engine
	Clock  clock.Clock
	Log    *slog.Logger
	// Store returns the name of the default store for new streams of a storage type.
	Store func(api.Storage) string
	// Remote returns the messages that the stores keep in object stores, which MaxFile does not count. Tiered reports
	// whether a store has an object store. Both may be nil.
	Remote func() (messages, bytes uint64)
	Tiered func(store string) bool
	// driverOf returns the name of a store's driver. It may be nil.
	driverOf func(store string) string
	// stores is nil outside a server.
	stores *store.Stores
	// componentTransfers may be nil.
	componentTransfers wiring.ComponentTransfers
	// runsStreaming means that the server also runs NATS Streaming.
	runsStreaming bool
	// Domain is the server's JetStream domain, or empty.
	Domain string
	// sharing names the accounts that share the API with their leaf node connections.
	sharing []string
	// LongReplies puts the domain and the account hash into the reply subjects of deliveries and flow control.
	LongReplies bool
	// StaticAccounts says that an unknown account does not exist. Its streams are then leftovers, which health checks
	// report as a warning. Otherwise the account may be one whose JWT has not arrived.
	StaticAccounts bool
	// enablesAccounts says that the caller of Start goes on to enable the accounts, and then clears JetStream.starting.
	enablesAccounts bool
	// withdrawn names the JWT accounts that were ever found deleted, expired or without JetStream. It may be nil.
	withdrawn *sync.Map
	// isExpired reports whether an account has streams, and its JWT has expired. It may be nil.
	isExpired func(account string) bool
	// purged completes the purge of an account whose streams are deleted. It may be nil.
	purged func(ctx context.Context, account string) error
	// unreachable names the accounts that the resolver failed to answer for when it was last asked. It may be nil.
	unreachable *sync.Map
	// deletions are the streams that a cluster is known to have deleted. It may be nil.
	deletions *deletions.Record
	// Cluster is nil on a single server.
	Cluster *Cluster
	// Transforms is a *transforms.Transforms, or nil if consumers cannot name transforms.
	Transforms env.Transforms
	Settings
}

// Settings are the options that [JetStream.Configure] can change at run time.
type Settings struct {
	// Lax accepts API requests with unknown fields.
	Lax bool
	// MaxMemory and MaxFile limit the bytes in all streams of a storage type. A negative value means no limit.
	MaxMemory, MaxFile int64
	// MaxWindow limits a stream's duplicate window. 0 means no limit.
	MaxWindow time.Duration
	// MaxAckPending and MaxRequestBatch limit what a consumer may configure. MaxConsumers limits the consumers of a
	// stream for which neither it nor its account sets a limit. 0 or less means no limit.
	MaxAckPending, MaxRequestBatch, MaxConsumers int
	// MaxStreamBatches and MaxBatches limit the open batches of each kind, per stream and per server. 0 selects 50 and
	// 1,000 atomic batches, and 1,000 and 50,000 fast batches.
	MaxStreamBatches, MaxBatches int
	// MaxBatchMessages limits the messages in an atomic batch. 0 selects 1,000.
	MaxBatchMessages int
	// BatchPatience is the timeout between two messages of a batch. 0 selects 10 seconds.
	BatchPatience time.Duration
	// MaxBuffered is how many bytes may wait in a stream's inbox before it rejects publishes. 0 selects 128 MiB. A
	// change applies to streams that start afterwards.
	MaxBuffered int64
	// MaxRequests and MaxInfos limit the waiting API requests of clients: those that write, and those that only read.
	// 0 means no limit.
	MaxRequests, MaxInfos int
}

// JetStream serves the streams of a broker. It is safe for concurrent use.
type JetStream struct {
	Options
	env      *env.Server
	cluster  *cluster // nil on a single server
	settings atomic.Pointer[Settings]
	starting atomic.Bool // accounts are still being enabled, so one that is missing may yet have JetStream
	// longReplies begins as Options.LongReplies, and follows the reloads of a server.
	longReplies atomic.Bool

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // background tasks; added to only under mu and before cancel

	shutdown *shutdown
	// replayTurns maps the name of a store that has failed a replay to the *wait.Mutex of replayer.turn.
	replayTurns sync.Map

	clientQueues, serverQueues requestQueues

	// Totals of all accounts.
	calls       callCounts
	streamBytes storageBytes // of all copies on this server, including their uploaded messages
	reserved    storageBytes // by max_bytes
	batchUsage  batch.Usage
	downloads   downloads

	refusals        refusalCounts
	fullLoggedAt    [storageTypes]atomic.Int64 // the minute of the last warning about full storage, in Unix seconds
	outOfStorageDue atomic.Int64               // when the next OUT_OF_STORAGE advisory may be sent, in Unix ns

	enableMu wait.Mutex // held while an account is enabled, disabled or purged

	mu       sync.RWMutex                // guards the maps, which are keyed by account
	accounts map[string]*account         // enabled accounts
	unserved map[string][]*engine.Stream // streams of accounts that are not enabled, oldest first
}

// frontendKind identifies JetStream's streams among those of the engine.
const frontendKind = "js"

// Start starts the API. An account can use it, and its stored streams are served, once [JetStream.Enable] is called.
func Start(o Options) (*JetStream, error) {
	js := &JetStream{
		Options:  o,
		accounts: make(map[string]*account),
		unserved: make(map[string][]*engine.Stream),
	}
	js.env = &env.Server{Broker: o.Broker, Clock: o.Clock, Wheel: clock.NewWheel(o.Clock), Log: o.Log, Domain: o.Domain}
	js.env.Time = timebase.Of(o.Clock)
	js.env.Transforms = o.Transforms
	js.ctx, js.cancel = context.WithCancel(context.Background())
	js.shutdown = newShutdown(js)
	js.settings.Store(&o.Settings)
	js.longReplies.Store(o.LongReplies)
	js.starting.Store(o.enablesAccounts)
	options := broker.ServiceOptions{Name: "jetstream", Handle: js.handle, Trace: traceAPI}
	if o.Cluster != nil {
		js.cluster, options.EverywhereQueue = newCluster(js, *o.Cluster), apiQueue
	} else {
		js.findStored()
	}
	service, err := o.Broker.NewService(options)
	if err == nil {
		js.env.Service = service
		contract.ServiceOf(service).SendForOthers()
		err = service.SubscribeEverywhere(0, wire.APIPrefix+">", wire.DirectGetPrefix+">", wire.PullPrefix+">")
	}
	if err == nil && js.cluster != nil {
		js.cluster.list, err = streamlist.NewPublisher(o.Broker, js.cluster.listAll)
	}
	if err != nil {
		js.cancel()
		js.env.Wheel.Close()
		return nil, fmt.Errorf("starting JetStream: %w", err)
	}
	for _, name := range js.sharing {
		js.followSharing(name)
	}
	if js.cluster != nil {
		js.cluster.start()
	}
	contract.Of(o.Broker).Streams().SetAckDirectory(js.ackingStream)
	return js, nil
}

// findStored lists the streams in the stores of a single server.
func (js *JetStream) findStored() {
	for _, s := range js.Engine.Recovered() {
		if name := s.Name(); name.Kind == frontendKind {
			js.unserved[name.Account] = append(js.unserved[name.Account], s)
		}
	}
}

// Configure replaces the settings.
func (js *JetStream) Configure(s Settings) { js.settings.Store(&s) }

// CurrentSettings returns the settings given to Start or to the last Configure.
func (js *JetStream) CurrentSettings() Settings { return *js.settings.Load() }

// Close stops the API and all streams. Every acknowledged message is durable. The engine stays open.
func (js *JetStream) Close() {
	js.shutdown.runAlone()
	ctx, cancel := context.WithTimeout(context.Background(), reloadTimeout)
	defer cancel()
	js.close(ctx)
}

// close is Close after the phases of a shutdown. ctx bounds the wait for the stores of replicas.
func (js *JetStream) close(ctx context.Context) {
	contract.Of(js.Broker).Streams().SetAckDirectory(nil)
	js.shutdown.cancelHandovers()
	js.mu.Lock()
	js.cancel()
	js.mu.Unlock()
	js.tasks.Wait()
	js.env.Service.Close()
	js.clientQueues.close()
	js.serverQueues.close()
	if js.cluster != nil {
		js.cluster.close(ctx)
	} else {
		js.declineInboxes()
	}
	js.mu.Lock()
	for _, a := range js.accounts {
		a.close()
	}
	js.mu.Unlock()
	js.env.Wheel.Close() // it waits for a running timer, which may need the lock
}

// background starts a long task, which Close cancels and waits for. After Close it does nothing.
func (js *JetStream) background(task func(context.Context)) {
	if js.beginTask() {
		go func() {
			defer js.tasks.Done()
			task(js.ctx)
		}()
	}
}

// beginTask adds to js.tasks, unless Close has been called.
func (js *JetStream) beginTask() bool {
	js.mu.RLock()
	defer js.mu.RUnlock()
	if js.ctx.Err() != nil {
		return false
	}
	js.tasks.Add(1)
	return true
}

// Enable lets an account use JetStream and serves its stored streams. For an enabled account it replaces the limits.
func (js *JetStream) Enable(name string, l AccountLimits) {
	js.enableMu.Lock()
	defer js.enableMu.Unlock()
	if a := js.account(name); a != nil && !a.isOutdated() {
		a.limits.Store(&l)
		return
	}
	js.disableLocked(name)
	defer js.followSharing(name)
	if js.cluster != nil {
		defer js.cluster.accountEnabled(name)
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	a := newAccount(js, name, &l)
	a.streams.serverReserved = &js.reserved
	for _, r := range (loneReplicas{js}).list() {
		if r.Name.Account == name {
			a.offline[r.Name.Stream] = offlineStream{reason: loneReason}
		}
	}
	js.accounts[name] = a
	for _, e := range js.dropShadowed(js.unserved[name]) {
		if err := a.recoverStream(e); err != nil {
			js.Log.Error("Failed to recover a stream", "account", name, "stream", e.Name().Stream, "error", err)
		}
	}
	delete(js.unserved, name)
}

// dropShadowed removes the streams whose name a newer one has, which a restored backup or a reattached store can cause.
// They stay in their stores untouched.
func (js *JetStream) dropShadowed(streams []*engine.Stream) []*engine.Stream {
	newest := make(map[engine.Name]*engine.Stream)
	for _, e := range streams {
		if !incomplete(e) {
			newest[e.Name()] = e
		}
	}
	return slices.DeleteFunc(streams, func(e *engine.Stream) bool {
		name := e.Name()
		shadowed := !incomplete(e) && newest[name] != e
		if shadowed {
			js.Log.Error("A stream is not served: a newer one has its name",
				"account", name.Account, "stream", name.Stream)
		}
		return shadowed
	})
}

// Disable stops serving an account. Its streams are kept, and are served again after the next Enable.
func (js *JetStream) Disable(name string) {
	js.enableMu.Lock()
	defer js.enableMu.Unlock()
	js.disableLocked(name)
	js.followSharing(name)
}

// disableLocked is Disable for a caller that holds js.enableMu.
func (js *JetStream) disableLocked(name string) {
	js.mu.Lock()
	a := js.accounts[name]
	delete(js.accounts, name)
	if a != nil && js.cluster == nil {
		js.setUnservedLocked(name, a.close())
	}
	js.mu.Unlock()
	if a != nil && js.cluster != nil {
		js.cluster.accountDisabled(name)
		a.close()
	}
}

func (js *JetStream) setUnservedLocked(account string, streams []*engine.Stream) {
	if len(streams) == 0 {
		delete(js.unserved, account)
		return
	}
	js.unserved[account] = streams
}

// Waiting returns the sorted names of the accounts that have stored streams and are not enabled.
func (js *JetStream) Waiting() []string {
	js.mu.RLock()
	defer js.mu.RUnlock()
	return slices.Sorted(maps.Keys(js.unserved))
}

// account returns an enabled account, or nil.
func (js *JetStream) account(name string) *account {
	js.mu.RLock()
	defer js.mu.RUnlock()
	return js.accounts[name]
}

// enabledAccounts returns the enabled accounts, in no order.
func (js *JetStream) enabledAccounts() []*account {
	js.mu.RLock()
	defer js.mu.RUnlock()
	return slices.Collect(maps.Values(js.accounts))
}

// sortedAccounts returns the enabled accounts, sorted by name.
func (js *JetStream) sortedAccounts() []*account {
	all := js.enabledAccounts()
	slices.SortFunc(all, func(a, b *account) int { return cmp.Compare(a.name, b.name) })
	return all
}
