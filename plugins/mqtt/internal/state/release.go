package state

// The state of an account ends when the broker has removed the account, and when an account without connections has
// lost its document or the streams of MQTT. Its subscriptions would otherwise keep the account of a template live.

// isOutdated reports whether the broker has removed the account, and with it the subscriptions of this state.
func (a *account) isOutdated() bool { return a.routing != a.manager.core.ActiveAccount(a.name) }

// holds reports whether a is the current state of its account.
func (m *Manager) holds(a *account) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.accounts[a.name] == a
}

// releaseIfUnused ends a state unless its account has connections. A client is counted before it asks for the state,
// so it never gets one that is about to end.
func (m *Manager) releaseIfUnused(a *account) {
	m.mu.Lock()
	defer m.mu.Unlock()
	hasConnections := a.routing != nil && a.routing.Connections() > 0
	if m.mu.accounts[a.name] == a && !hasConnections {
		m.releaseLocked(a)
	}
}

// releaseLocked ends a state, once its last sessions have finished. The next client makes a new one.
func (m *Manager) releaseLocked(a *account) {
	delete(m.mu.accounts, a.name)
	go func() {
		for _, s := range a.liveSessions() {
			m.wait(s.finished, 2*a.requester.timeout())
		}
		a.service.Close()
	}()
}
