package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/internal/replication/replica"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/store"
)

// jetStreamService owns the JetStream frontend of the engine.
type jetStreamService struct{ *Node }

func jetStreamComponent(n *Node) Component {
	s := jetStreamService{n}
	return Component{
		Name:       "jetstream",
		Features:   []string{config.FeatureJetStream},
		Enabled:    configured.JetStream,
		UsesEngine: true,
		Start:      s.start,
		Prepare:    s.prepare,
		LameDuck:   s.lameDuck,
		Stop:       s.stop,
		Monitor: func(m *monitor.Source) {
			m.Streams, m.StreamStats, m.Complaints, m.Queues = s.jsz, s.streamStats, s.health, s.queueStats
			m.RaftGroups = n.raftGroups
			m.StreamTotals = s.totals
		},
	}
}

func (s jetStreamService) start(ctx context.Context, o *config.Options) error {
	if s.engine == nil { // it failed to open during a reload
		return errors.New("Can't start JetStream: the stream engine is not open")
	}
	began := time.Now()
	s.log.Noticef("Starting JetStream")
	if r := s.Replication(); r != nil {
		replica.ExpectStored(r.Node, s.engine)
	}
	settings := s.settings(o)
	js, err := jetstream.Start(jetstream.Options{
		Broker: s.broker, Engine: s.engine, Clock: s.clock, Log: host.NewLog(s.log),
		Domain: o.JetStream.Domain, Settings: settings, LongReplies: o.Identity.FeatureFlags["js_ack_fc_v2"],
		Store: s.storeFor, StaticAccounts: !configured.OperatorMode(o), Cluster: s.cluster(o), Transforms: s.transforms,
		Remote: s.stores.Remote, Tiered: s.stores.Tiered,
	})
	if err != nil {
		return fmt.Errorf("Can't start JetStream: %w", err)
	}
	s.jetstream.Store(js)
	for name, limits := range jetStreamAccounts(o) {
		js.Enable(name, limits)
	}
	if configured.OperatorMode(o) {
		s.enableJWTAccounts(ctx, js)
	}
	s.logSettings(o, &settings)
	s.log.Noticef("Took %s to start JetStream", (s.engineLoad + time.Since(began)).Round(time.Microsecond))
	return nil
}

// cluster returns nil on a single server.
func (s jetStreamService) cluster(o *config.Options) *jetstream.Cluster {
	r := s.Replication()
	if r == nil {
		return nil
	}
	c := &jetstream.Cluster{Meta: r.Meta, Node: r.Node, Transport: r.Transport, Incarnation: r.Incarnation}
	c.Stores = r.localStores
	c.LoadTransforms = s.deployments.load
	c.Importing = s.importWaiting
	stores := s.stores
	c.Unwritable = func() bool {
		files := stores.Of(store.Default)
		return files != nil && files.Unwritable()
	}
	if configured.OperatorMode(o) {
		c.LoadAccount = s.loadJWTAccount
	}
	return c
}

// storeRoles maps a stream's storage type to the role of the store that holds it.
var storeRoles = map[api.Storage]store.Role{api.FileStorage: store.Default, api.MemoryStorage: store.Memory}

// storeFor returns the name of the store for new streams of a storage type, or "" if its encryption key is missing.
func (s jetStreamService) storeFor(kind api.Storage) string {
	if chosen := s.stores.Of(storeRoles[kind]); chosen != nil {
		return chosen.Name()
	}
	return ""
}

// cipherNames are the ciphers' names in the log.
var cipherNames = map[config.Cipher]string{
	"": "ChaCha20-Poly1305", config.CipherChaCha: "ChaCha20-Poly1305", config.CipherAES: "AES-GCM",
}

func (s jetStreamService) logSettings(o *config.Options, settings *jetstream.Settings) {
	s.log.Noticef("---------------- JETSTREAM ----------------")
	s.log.Noticef("  Strict:          %t", !settings.Lax)
	s.log.Noticef("  Max Memory:      %s", config.FormatSize(settings.MaxMemory))
	s.log.Noticef("  Max Storage:     %s", config.FormatSize(settings.MaxFile))
	s.log.Noticef("  Store Directory: %q", store.Directory(o))
	if o.JetStream.Domain != "" {
		s.log.Noticef("  Domain:          %s", o.JetStream.Domain)
	}
	if o.JetStream.Key != "" {
		s.log.Noticef("  Encryption:      %s", cipherNames[o.JetStream.Cipher])
	}
	s.log.Noticef("  API Level:       %d", api.Level)
	s.log.Noticef("-------------------------------------------")
	if o.JetStream.SyncsSeldom() {
		s.log.Warnf("Streams are synced to disk only every %v: a power failure can lose acknowledged messages",
			o.JetStream.Sync.Interval)
	}
}

// prepare applies the server limits, and enables and disables accounts.
func (s jetStreamService) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	err := cmp.Or(
		checkLimitChange(old.JetStream.MaxMemory, next.JetStream.MaxMemory),
		checkLimitChange(old.JetStream.MaxFile, next.JetStream.MaxFile),
	)
	if err != nil {
		return nil, err
	}
	return OnCommit(func() {
		js := s.jetstream.Load()
		if js == nil {
			return // it failed to start during an earlier reload
		}
		js.Configure(s.settings(next))
		accounts := jetStreamAccounts(next)
		for name := range jetStreamAccounts(old) {
			if _, kept := accounts[name]; !kept {
				js.Disable(name)
			}
		}
		for name, limits := range accounts {
			js.Enable(name, limits)
		}
	}), nil
}

func (s jetStreamService) lameDuck() {
	if js := s.jetstream.Load(); js != nil {
		js.LameDuck()
	}
}

func (s jetStreamService) stop(context.Context) {
	if js := s.jetstream.Swap(nil); js != nil {
		s.log.Noticef("Initiating JetStream Shutdown...")
		js.Close()
		s.log.Noticef("JetStream Shutdown")
	}
}
