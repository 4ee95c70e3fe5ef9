package state

import (
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// firstWatchDelay is the pause after the first look for accounts with sessions. A cluster's streams start later.
const firstWatchDelay = 250 * time.Millisecond

// Watch sweeps the sessions of some accounts even while none of their MQTT clients has connected to this server, so
// that their wills are published. It asks for those accounts again and again, and returns when the manager closes.
func (m *Manager) Watch(accounts func() []string) {
	backoff := wait.Backoff{First: firstWatchDelay, Limit: sweepInterval}
	for m.serving.Err() == nil {
		for _, name := range accounts() {
			m.watch(name)
		}
		wait.SleepOn(m.serving, m.config.Clock, backoff.Next())
	}
}

// watch starts the sweeps of an account. It creates no stream or consumer.
func (m *Manager) watch(name string) {
	if !m.hasOpenStreams(name) {
		return
	}
	a, err := m.accountState(name)
	if err != nil || a.isReady() || a.isWatched.Load() {
		return
	}
	if err := a.subscribeForSweeps(); err != nil {
		m.config.Log.Debugf("Unable to watch the MQTT sessions of account %q: %v", name, err)
		return
	}
	a.isWatched.Store(true)
	go a.sweeper.sweep()
}

// hasOpenStreams reports whether an account's streams of messages exist and have their subjects. Otherwise an operator
// may be restoring or migrating them, and only a client may make the server create or change them.
func (m *Manager) hasOpenStreams(account string) bool {
	for _, prefix := range []string{messagePrefix, heldPrefix, outPrefix, retainedPrefix} {
		if !m.config.Broker.Listens(account, prefix+">", "") {
			return false
		}
	}
	return true
}
