package jetstream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// moduleService owns the JetStream frontend of the engine.
type moduleService struct {
	streamhost.Host
	running atomic.Pointer[JetStream] // nil while JetStream is disabled

	accountsMu  wait.Mutex    // held from reading an account's definition until JetStream has it
	withdrawn   sync.Map      // see Options.withdrawn
	unreachable sync.Map      // see Options.unreachable
	expired     sync.Map      // the accounts that JetStream could not load because they had expired
	retryRound  atomic.Uint64 // counts the retries that loadOwners has started; only the latest goes on

	outages sharedOutages
	trials  standbyTrials
}

func (s *moduleService) component() module.Component {
	return module.Component{
		Name:            "jetstream",
		Enabled:         configured.JetStream,
		UsesEngine:      true,
		NeedsStreams:    true,
		NeedsTransforms: true,
		Start:           s.start,
		Prepare:         s.prepare,
		LameDuck:        s.lameDuck,
		Stop:            s.stop,
		Findings:        s.findings,
		Reloaded:        s.reloaded,
		Monitor: func(m *monitor.Source) {
			m.Streams, m.StreamStats, m.Complaints, m.Queues = s.jsz, s.streamStats, s.health, s.queueStats
			m.RaftGroups = s.raftGroups
			m.StreamTotals = s.totals
		},
	}
}

func (s *moduleService) findings(context.Context) []module.Finding {
	if js := s.running.Load(); js != nil {
		return append(js.unservedAccounts(s.Options()), js.closedStreams()...)
	}
	return nil
}

func (s *moduleService) start(ctx context.Context, o *config.Options) error {
	if s.Engine() == nil { // it failed to open during a reload
		return errors.New("Can't start JetStream: the stream engine is not open")
	}
	began := time.Now()
	s.Logger.Noticef("Starting JetStream")
	if r := s.Replication(); r != nil {
		replica.ExpectStored(r.Node, s.Engine())
	}
	settings, dir := s.settings(o), configured.StateDirectory(o)
	js, err := Start(Options{
		Broker: s.Broker(), Engine: s.Engine(), Clock: s.Clock, Log: s.Log,
		Domain: o.JetStream.Domain, Settings: settings, LongReplies: hasLongReplies(o),
		Store: s.storeFor, StaticAccounts: !configured.OperatorMode(o), Cluster: s.cluster(),
		withdrawn: &s.withdrawn, unreachable: &s.unreachable, deletions: s.openDeletions(ctx, dir),
		Transforms: s.Transforms(), Remote: s.Stores().Remote, Tiered: s.Stores().Tiered,
		driverOf: s.driverOf, stores: s.Stores(), isExpired: s.isExpired, sharing: sharingAccounts(o),
		purged: s.purgeTransforms, runsStreaming: o.Streaming != nil,
		componentTransfers: wiring.Get[wiring.ComponentTransfers](s.Contract()), enablesAccounts: true,
	})
	if err != nil {
		return fmt.Errorf("Can't start JetStream: %w", err)
	}
	lone := loneReplicas{js}
	lone.followOrder(ctx, dir)
	lone.logRemaining()
	s.running.Store(js)
	module.Provide[streamhost.LoneReplicas](s.Contract(), loneReplicaService{lone, s})
	module.Provide(s.Contract(), js)
	module.Provide[streamhost.JetStream](s.Contract(), js)
	module.Provide[streamhost.DownloadCheck](s.Contract(), func(uploaded int64) error {
		return js.checkDownload(uploaded, 0) // the caller asks for all streams of a move, also those under way
	})
	module.Provide[streamhost.StoreFollower](s.Contract(), storeFollower{js})
	module.Provide[wiring.MessageCounter](s.Contract(), js.CountMessages)
	module.Provide[wiring.StreamTransfers](s.Contract(), js.transfers)
	module.Provide[wiring.StreamWarnings](s.Contract(), (&warnings{js: js, server: s.Broker().Name()}).list)
	module.Provide[wiring.RefusedMessages](s.Contract(), js.refusedMessages)
	js.shutdown.stores = s.Stores()
	module.Provide[wiring.StreamShutdown](s.Contract(), js.shutdown)
	s.applyAccounts(js, o)
	s.loadOwners(ctx, js)
	js.starting.Store(false)
	s.logSettings(o, &settings)
	s.warnOfUnserved(js, o)
	took := time.Duration(wiring.Get[streamhost.EngineLoadTime](s.Contract())) + time.Since(began)
	s.Logger.Noticef("Took %s to start JetStream", took.Round(time.Microsecond))
	return nil
}

// cluster returns nil on a single server.
func (s *moduleService) cluster() *Cluster {
	r := s.Replication()
	if r == nil {
		return nil
	}
	c := &Cluster{Meta: r.Meta, Node: r.Node, Transport: r.Transport, Incarnation: r.Incarnation}
	c.Stores = r.LocalStores
	c.recallMarks, _ = module.Find[streamhost.MarkRecall](s.Contract())
	c.recallRestartMark, _ = module.Find[streamhost.RestartMarkRecall](s.Contract())
	c.checkMark, _ = module.Find[streamhost.MarkCheck](s.Contract())
	if deployments, found := module.Find[wiring.Deployments](s.Contract()); found {
		c.LoadTransforms = deployments.Load
	}
	c.Importing = s.importWaiting
	stores := s.Stores()
	c.Unwritable = func() bool {
		files := stores.Store(stores.LocalNameOf(store.Default))
		return files != nil && files.Unwritable()
	}
	c.localStore = func(kind api.Storage) string { return s.unlessUnowned(stores.LocalNameOf(storeRoles[kind])) }
	c.LoadAccount = s.loadAccount
	return c
}

// importWaiting says what the import of a cluster waits for, or returns "" if none is in progress.
func (s *moduleService) importWaiting() string {
	if clusterImport, found := module.Find[wiring.ClusterImport](s.Contract()); found {
		return clusterImport.Waiting()
	}
	return ""
}

// storeRoles maps a stream's storage type to the role of the store that holds it.
var storeRoles = map[api.Storage]store.Role{api.FileStorage: store.Default, api.MemoryStorage: store.Memory}

// storeFor returns the name of the store for new streams of a storage type, or "" if another server owns that store.
func (s *moduleService) storeFor(kind api.Storage) string {
	return s.unlessUnowned(s.Stores().NameOf(storeRoles[kind]))
}

// unlessUnowned returns the name of a store, or "" for a shared store that this server does not own. A store whose
// encryption key is missing keeps its name, so that an error can name it.
func (s *moduleService) unlessUnowned(name string) string {
	if s.Stores().Store(name) == nil && !s.Stores().Locked(name) {
		return ""
	}
	return name
}

// driverOf returns the driver of an open store, or "".
func (s *moduleService) driverOf(name string) string {
	stores := s.Stores()
	if stores == nil { // a report that has waited for a silent store can outlast the shutdown
		return ""
	}
	if open := stores.Store(name); open != nil {
		return open.Description().Name
	}
	return ""
}

// cipherNames are the ciphers' names in the log.
var cipherNames = map[config.Cipher]string{
	"": "ChaCha20-Poly1305", config.CipherChaCha: "ChaCha20-Poly1305", config.CipherAES: "AES-GCM",
}

func (s *moduleService) logSettings(o *config.Options, settings *Settings) {
	s.Logger.Noticef("---------------- JETSTREAM ----------------")
	s.Logger.Noticef("  Strict:          %t", !settings.Lax)
	s.Logger.Noticef("  Max Memory:      %s", config.FormatSize(settings.MaxMemory))
	s.Logger.Noticef("  Max Storage:     %s", config.FormatSize(settings.MaxFile))
	s.Logger.Noticef("  Store Directory: %q", store.Directory(o))
	if o.JetStream.Domain != "" {
		s.Logger.Noticef("  Domain:          %s", o.JetStream.Domain)
	}
	if o.JetStream.Key != "" {
		s.Logger.Noticef("  Encryption:      %s", cipherNames[o.JetStream.Cipher])
	}
	s.Logger.Noticef("  API Level:       %d", api.Level)
	s.Logger.Noticef("-------------------------------------------")
	switch {
	case !o.JetStream.SyncsSeldom():
	case s.Stores().NameOf(store.Default) == store.Implicit:
		s.Logger.Warnf("Streams are synced to disk only every %v: a power failure can lose acknowledged messages",
			o.JetStream.Sync.Interval)
	default:
		s.Logger.Warnf("jetstream.sync_interval does not apply to the stores of the storage block. " +
			"To sync one less often, give it sync: interval")
	}
}

// prepare applies the server limits, and enables and disables accounts.
func (s *moduleService) prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	return module.OnCommit(func() {
		js := s.running.Load()
		if js == nil {
			return // it failed to start during an earlier reload
		}
		js.Configure(s.settings(next))
		js.longReplies.Store(hasLongReplies(next))
		s.applyAccounts(js, next)
		s.loadOwners(ctx, js)
		s.warnOfUnserved(js, next)
	}), nil
}

// lameDuck waits for the handovers. When the shutdown begins, that takes the wait over and bounds it.
func (s *moduleService) lameDuck() {
	js := s.running.Load()
	if js == nil {
		return
	}
	ctx, handedOver := context.WithCancel(s.Context)
	js.background(func(context.Context) {
		defer handedOver()
		js.LameDuck()
	})
	<-ctx.Done()
}

func (s *moduleService) stop(ctx context.Context) {
	if js := s.running.Swap(nil); js != nil {
		s.Logger.Noticef("Initiating JetStream Shutdown...")
		if js.shutdown.begun() {
			js.close(ctx)
		} else { // a reload has disabled JetStream
			js.Close()
		}
		s.Logger.Noticef("JetStream Shutdown")
	}
}
