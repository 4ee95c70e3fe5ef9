package hostservice

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/broker/requester"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/delivery/runner"
)

// inboxPrefix begins the subjects on which the services get replies. Responders are usually permitted to publish there.
const inboxPrefix = "_INBOX."

// Manager holds the state that generations of transforms share. It is safe for concurrent use.
type Manager struct {
	broker func() *broker.Broker
	now    func() time.Time
	log    *slog.Logger
	// changes is nil unless the manager serves authenticators.
	changes *changeLog

	// reachesJetStream is set if this server runs JetStream, or has routes or gateways to servers that may.
	reachesJetStream atomic.Bool
	clustered        atomic.Bool
	elsewhere        atomic.Pointer[elsewhere] // nil before Configure
	// configured has the accounts that always exist. It is nil if no authenticator can bring others.
	configured atomic.Pointer[map[string]bool]

	mu       sync.Mutex // guards all below, and the number of users of each element
	buckets  map[bucketSetKey]*bucketSet
	counters map[string]*counters // by transform
	sender   string               // see senderID
}

// NewManager returns a manager. It does not call broker until a service is used.
func NewManager(broker func() *broker.Broker, now func() time.Time, log *slog.Logger) *Manager {
	return &Manager{
		broker: broker, now: now, log: log,
		buckets: make(map[bucketSetKey]*bucketSet), counters: make(map[string]*counters),
	}
}

// Configure applies the server's options.
func (m *Manager) Configure(o *config.Options) {
	m.reachesJetStream.Store(o.JetStream != nil && o.JetStream.Enabled || configured.Peers(o))
	m.elsewhere.Store(new(accountsElsewhere(o)))
	m.clustered.Store(o.Cluster != nil)
	if len(o.Auth) == 0 {
		m.configured.Store(nil)
		return
	}
	names := map[string]bool{config.DefaultAccount: true, config.SystemAccount: true}
	for _, a := range o.Accounts {
		names[a.Name] = true
	}
	m.configured.Store(&names)
}

// isOnDemand reports whether an account comes from a template or a resolver, so that the server may not have it yet.
func (m *Manager) isOnDemand(account string) bool {
	names := m.configured.Load()
	return names != nil && !(*names)[account]
}

func (m *Manager) hasConnections(account string) bool {
	a := contract.Of(m.broker()).ActiveAccount(account)
	return a != nil && a.Connections() > 0
}

func (m *Manager) servesLogins() bool { return m.changes != nil }

// contract names the kind of driver that the manager serves.
func (m *Manager) contract() string {
	if m.servesLogins() {
		return "authenticator"
	}
	return "transform"
}

func (m *Manager) newRequester(name string) *requester.Requester {
	return &requester.Requester{Broker: m.broker, Name: name, InboxPrefix: inboxPrefix, FailFast: true}
}

func (m *Manager) delegate(account string) runner.Delegate {
	return contract.Of(m.broker()).Transforms().Delegate(account)
}

func (m *Manager) holdBucket(key bucketSetKey, limit int64) *bucketSet {
	m.mu.Lock()
	defer m.mu.Unlock()
	set := m.buckets[key]
	if set == nil {
		set = newBucketSet(m, key)
		m.buckets[key] = set
	}
	set.setLimitsLocked(append(set.limits, limit))
	return set
}

func (m *Manager) releaseBucket(set *bucketSet, limit int64) {
	m.mu.Lock()
	unused := len(set.limits) == 1
	if unused {
		delete(m.buckets, set.bucketSetKey)
	} else {
		i := slices.Index(set.limits, limit)
		set.setLimitsLocked(slices.Delete(set.limits, i, i+1))
	}
	m.mu.Unlock()
	if unused {
		set.close()
	}
}

func (m *Manager) holdCounters(transform string) *counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.counters[transform]
	if c == nil {
		c = new(counters)
		m.counters[transform] = c
	}
	c.users++
	return c
}

func (m *Manager) releaseCounters(transform string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.counters[transform]
	c.users--
	if c.users == 0 {
		delete(m.counters, transform)
		c.free()
	}
}
