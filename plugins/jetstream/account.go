package jetstream

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// account holds the JetStream state of one account.
type account struct {
	js      *JetStream
	name    string
	limits  atomic.Pointer[AccountLimits]
	calls   callCounts
	usage   storageBytes
	cluster *clusterUsage // nil on a single server
	// consumers counts the visible consumers of all its streams.
	consumers atomic.Int64

	routing       *contract.Account // what the broker had under the name when the account was enabled; may be nil
	interest      consumer.Interest
	stopObserving func() // detaches interest from the broker

	// changeMu serializes creating, updating and deleting streams on a single server, so that checks hold until the
	// change. In a cluster the meta group does that.
	changeMu wait.Mutex

	mu      sync.RWMutex // guards the fields below
	streams catalog
	offline map[string]offlineStream // by name
}

// offlineStream is a stored stream that cannot be served. It stays untouched until it is deleted.
type offlineStream struct {
	engine *engine.Stream // nil if its store is not configured
	reason string
}

// newAccount returns an account whose only streams are those without a store. The caller holds js.mu.
func newAccount(js *JetStream, name string, l *AccountLimits) *account {
	a := &account{js: js, name: name, offline: make(map[string]offlineStream)}
	a.limits.Store(l)
	if js.cluster != nil {
		a.cluster = &clusterUsage{elsewhere: js.cluster.Meta.UsageElsewhere(name)}
	}
	for _, s := range js.withoutStore(name) {
		a.offline[s.Name.Stream] = offlineStream{reason: storeNotConfigured(s.Store)}
	}
	a.routing, _ = contract.Of(js.Broker).Account(name) // ObserveInterest reports the error
	var err error
	if a.stopObserving, err = js.Broker.ObserveInterest(name, a.interest.Changed); err != nil {
		js.Log.Error("Failed to observe subscriptions for push consumers", "account", name, "error", err)
		a.stopObserving = func() {}
	}
	return a
}

// isOutdated reports whether the broker has removed the account since it was enabled, and with it the subscriptions of
// its streams.
func (a *account) isOutdated() bool {
	return a.routing != contract.Of(a.js.Broker).ActiveAccount(a.name)
}

func storeNotConfigured(store string) string { return fmt.Sprintf("store %q is not configured", store) }

// engineName returns the engine's name for a stream of the account.
func (a *account) engineName(stream string) engine.Name {
	return engine.Name{Kind: frontendKind, Account: a.name, Stream: stream}
}

// stream returns a stream, or the API error that says why it is not available.
func (a *account) stream(name string) (*stream, error) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if s, ok := a.streams.byName.Get(name); ok {
		return s, nil
	}
	if o, ok := a.offline[name]; ok {
		return nil, api.ErrStreamOfflineReason.With(o.reason)
	}
	if store, ok := a.js.Engine.OfflineEncrypted(a.engineName(name)); ok { // in a missing store that encrypts its names
		return nil, api.ErrStreamOfflineReason.With(storeNotConfigured(store))
	}
	return nil, api.ErrStreamNotFound
}

// serves reports whether this server serves a stream of that name.
func (a *account) serves(name string) bool {
	_, err := a.stream(name)
	return err == nil
}

// streamConfig returns the configuration of a served stream, or nil.
func (a *account) streamConfig(name string) *api.StreamConfig {
	if c := a.js.cluster; c != nil {
		return c.streamConfig(a.name, name)
	}
	s, err := a.stream(name)
	if err != nil {
		return nil
	}
	return s.Config()
}

// streamConfigs returns the readable configurations of all streams of the account, on any server.
func (a *account) streamConfigs() (all []*api.StreamConfig) {
	c := a.js.cluster
	if c == nil {
		for _, s := range a.sortedStreams() {
			all = append(all, s.Config())
		}
		return all
	}
	for _, assignment := range c.Meta.List(a.name) {
		if config, err := c.configOf(assignment); err == nil {
			all = append(all, config)
		}
	}
	return all
}

// offlineReasons maps the name of each offline stream to the reason. It returns nil if there are none.
func (a *account) offlineReasons() map[string]string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if len(a.offline) == 0 {
		return nil
	}
	reasons := make(map[string]string, len(a.offline))
	for name, o := range a.offline {
		reasons[name] = o.reason
	}
	return reasons
}

func (a *account) addOffline(e *engine.Stream, reason error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offline[e.Name().Stream] = offlineStream{e, reason.Error()}
}

// incomplete reports whether a stored stream was being restored when the server stopped.
func incomplete(e *engine.Stream) bool { return len(e.Config()) == 0 }

// recoverStream serves a stream that the engine found in a store.
func (a *account) recoverStream(e *engine.Stream) error {
	if incomplete(e) {
		e.Adopt(intake.Offline{})
		return e.Delete(a.js.ctx)
	}
	config, err := decodeStreamConfig(e.Config())
	if err != nil {
		e.Adopt(intake.Offline{})
		a.addOffline(e, err)
		return err
	}
	s, err := a.wrapStored(e, config)
	if err != nil {
		return err
	}
	s.refreshUsage()
	return a.serve(s)
}

// wrapStored builds the frontend of a stored stream and its consumers, without attaching it to the engine or counting
// its bytes.
func (a *account) wrapStored(e *engine.Stream, config *api.StreamConfig) (*stream, error) {
	s, err := a.newStream(config, e)
	if err != nil {
		return nil, err
	}
	if !s.migration.closed.Load() {
		s.recoverConsumers()
	}
	return s, nil
}

func (s *stream) recoverConsumers() {
	for _, c := range s.engine.Consumers() {
		if err := s.consumers.Recover(c); err != nil {
			s.Log.Error("Failed to recover a consumer", "consumer", c.Name(), "error", err)
		}
	}
}

// close stops serving the account and returns its streams in the engine.
func (a *account) close() (stored []*engine.Stream) {
	a.stopObserving()
	for _, s := range a.sortedStreams() {
		s.close()
		stored = append(stored, s.engine)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams.detach()
	for _, o := range a.offline {
		if o.engine != nil {
			stored = append(stored, o.engine)
		}
	}
	return stored
}
