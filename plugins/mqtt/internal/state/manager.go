package state

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	defaultAckWait       = 30 * time.Second
	defaultAPITimeout    = 5 * time.Second
	defaultMaxAckPending = 1024
	// When the server stops, sessions have shutdownTimeout to store their state. While JetStream answers, they get as
	// long again, up to maxShutdownWait.
	shutdownTimeout = 2 * time.Second
	maxShutdownWait = 10 * time.Second
)

var errShutdown = errors.New("server is shutting down")

// Manager holds the MQTT state of all accounts of one server. It is safe for concurrent use.
type Manager struct {
	config   Config
	node     string // hash of the server name
	process  string // see owner
	crashes  crashLog
	started  time.Time
	core     contract.Core
	wheel    *clock.Wheel
	time     *timebase.Clock
	settings atomic.Pointer[Settings]
	cleanUps semaphore // see maxServerCleanUps
	holdUps  holdUps
	closing  atomic.Bool
	ctx      context.Context // ends when no more requests are answered
	cancel   context.CancelFunc

	// lostRetained is set once a retained publication has come too late for a server that stops.
	lostRetained atomic.Bool
	serving      context.Context // ends when Close begins
	stopServing  context.CancelFunc

	mu struct {
		sync.Mutex
		accounts map[string]*account
	}
}

// New returns a manager. It does not use JetStream until the first client connects, or Watch is called.
func New(config Config, settings Settings) *Manager {
	if config.Clock == nil {
		config.Clock = clock.System()
	}
	m := &Manager{
		config: config, node: Hash(config.ServerName), core: contract.Of(config.Broker),
		wheel: clock.NewWheel(config.Clock), time: timebase.Of(config.Clock), process: rand.Text()[:12],
		started: config.Clock.Now(),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.serving, m.stopServing = context.WithCancel(m.ctx)
	m.cleanUps = make(semaphore, maxServerCleanUps)
	m.mu.accounts = make(map[string]*account)
	m.Reload(settings)
	m.beginCrashLog()
	return m
}

func (m *Manager) beginCrashLog() {
	var err error
	switch c := &m.config; {
	case c.Standalone: // a single server always reaches its streams
	case c.Directory != "":
		err = m.crashes.begin(c.Directory, m.process)
	case c.Address != "":
		err = m.crashes.beginPrivately(c.ServerName+" "+c.Address, m.process)
	}
	if err != nil {
		m.config.Log.Warnf("Unable to record the start of MQTT, so a crash of all servers would lose wills: %v", err)
	}
}

// Reload replaces the settings. Existing streams and consumers keep their configuration.
func (m *Manager) Reload(s Settings) {
	s.AckWait = cmp.Or(s.AckWait, defaultAckWait)
	s.APITimeout = cmp.Or(s.APITimeout, defaultAPITimeout)
	s.MaxAckPending = cmp.Or(s.MaxAckPending, defaultMaxAckPending)
	m.settings.Store(&s)
}

// PruneRetained clears, in the background, the retained messages that this server stored for a user whom allowed no
// longer permits to publish them. allowed gets the subject that the client has sent, or "" if that is unknown.
func (m *Manager) PruneRetained(allowed func(account, user, subject string) bool) {
	for _, a := range m.accounts() {
		if a.isReady() && !a.isOutdated() {
			go a.retained.prune(func(user, subject string) bool { return allowed(a.name, user, subject) })
		}
	}
}

// Close ends all sessions, and waits for them to store their state. Call it before JetStream stops.
func (m *Manager) Close() {
	if m.closing.Swap(true) {
		return
	}
	if err := m.crashes.end(); err != nil {
		m.config.Log.Warnf("Unable to record the stop of MQTT, so the next start will take it for a crash: %v", err)
	}
	m.stopServing()
	accounts := m.accounts()
	var sessions []*Session
	for _, a := range accounts {
		sessions = append(sessions, a.liveSessions()...)
	}
	for _, s := range sessions {
		s.announceWithdrawal() // its write may not end in time
		s.Close(Disconnection{})
	}
	m.awaitShutdown(sessions)
	m.cancel()
	for _, a := range accounts {
		a.service.Close()
	}
	m.wheel.Close()
}

// awaitShutdown waits for closed sessions to finish. The sweeper of the next process removes those that remain.
func (m *Manager) awaitShutdown(sessions []*Session) {
	for range maxShutdownWait / shutdownTimeout {
		deadline, answered := m.now().Add(shutdownTimeout), m.answeredCalls()
		for _, s := range sessions {
			if !m.wait(s.finished, deadline.Sub(m.now())) {
				break
			}
		}
		sessions = slices.DeleteFunc(sessions, func(s *Session) bool { return isClosed(s.finished) })
		if len(sessions) == 0 || m.answeredCalls() == answered {
			return
		}
	}
}

func (m *Manager) answeredCalls() (total uint64) {
	for _, a := range m.accounts() {
		total += a.calls.answered.Load()
	}
	return total
}

func (m *Manager) accounts() []*account {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.mu.accounts))
}

// account returns the state of an account, with its streams in place. It blocks.
func (m *Manager) account(name string) (*account, error) {
	a, err := m.accountState(name)
	if err != nil {
		return nil, err
	}
	return a, a.prepare()
}

// accountState returns the state of an account, which it creates if need be.
func (m *Manager) accountState(name string) (*account, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old := m.mu.accounts[name]; old != nil && old.isOutdated() {
		m.releaseLocked(old)
	}
	a, err := m.mu.accounts[name], error(nil)
	if m.closing.Load() {
		err = errShutdown
	} else if a == nil {
		a, err = newAccount(m, name)
		if err == nil {
			m.mu.accounts[name] = a
		}
	}
	return a, err
}

// readyAccount returns the state of an account if an MQTT client has connected to it, or nil.
func (m *Manager) readyAccount(name string) *account {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.mu.accounts[name]; a != nil && a.isReady() {
		return a
	}
	return nil
}

// RecordLimit returns the size in bytes of the largest record that another server can load, which gets it in base64.
// Filters take at most half of that, a will a quarter, and the client ID an eighth. It is math.MaxInt for no limit.
func (m *Manager) RecordLimit() int {
	const minPayload, envelope = 64 << 10, 1 << 10
	if m.config.Standalone {
		return math.MaxInt
	}
	return (max(m.config.MaxPayload(), minPayload) - envelope) / 4 * 3
}

// stored reports whether this server has written a record, perhaps before a restart.
func (m *Manager) stored(r *record) bool { return m.config.Standalone || r.Origin == m.node }

func (m *Manager) now() time.Time { return m.config.Clock.Now() }

// sleep waits for a time, or until the manager is closed.
func (m *Manager) sleep(d time.Duration) { wait.SleepOn(m.ctx, m.config.Clock, d) }

// wait waits for done, and reports false after the timeout or once the manager is closed.
func (m *Manager) wait(done <-chan struct{}, timeout time.Duration) bool {
	expired, release := m.config.Clock.After(timeout)
	defer release()
	select {
	case <-done:
		return true
	case <-expired:
	case <-m.ctx.Done():
	}
	return false
}

// Hash returns the eight characters that stand for a client ID or a server name in subjects.
func Hash(id string) string { return hash(id, 8) }

func hash(text string, length int) string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(text))
	for i, b := range sum[:length] {
		sum[i] = digits[int(b)%len(digits)]
	}
	return string(sum[:length])
}
