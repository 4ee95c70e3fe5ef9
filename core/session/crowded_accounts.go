package session

import (
	"sync"

	"github.com/trellismq/trellis/core/account"
)

// ConnectionsNearLimit is the part of a limit on connections above which doctor warns.
const ConnectionsNearLimit = 0.9

// AccountConnections are the connections of an account on all servers, and their limit.
type AccountConnections struct {
	Account     string
	Open, Limit int64
}

func (c AccountConnections) isNearLimit() bool {
	return c.Limit > 0 && float64(c.Open) > ConnectionsNearLimit*float64(c.Limit)
}

// crowdedAccounts holds the accounts that a login has found near their limit, so that doctor need not visit the others.
type crowdedAccounts struct {
	mu     sync.Mutex // guards the fields below
	byName map[string]*account.Account
}

func (m *Manager) accountConnections(a *account.Account) AccountConnections {
	return AccountConnections{a.Name(), a.Connections() + m.remoteConnections(a).Total, a.Limits().MaxConnections}
}

func (m *Manager) noteIfCrowded(a *account.Account) {
	if a.Limits().MaxConnections <= 0 || !m.accountConnections(a).isNearLimit() {
		return
	}
	m.crowded.mu.Lock()
	defer m.crowded.mu.Unlock()
	if m.crowded.byName == nil {
		m.crowded.byName = make(map[string]*account.Account)
	}
	m.crowded.byName[a.Name()] = a
}

// CrowdedAccounts returns the accounts that were near their limit at a login on this server and still are, in no order.
func (m *Manager) CrowdedAccounts() (all []AccountConnections) {
	m.crowded.mu.Lock()
	defer m.crowded.mu.Unlock()
	for name, a := range m.crowded.byName {
		if c := m.accountConnections(a); c.isNearLimit() {
			all = append(all, c)
		} else {
			delete(m.crowded.byName, name)
		}
	}
	return all
}
