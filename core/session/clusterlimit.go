package session

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
)

// RemoteConnections counts an account's connections on other servers.
type RemoteConnections struct {
	// Total counts against the account's limit when a client logs in.
	Total int64
	// Senior is the part of Total that is kept in preference to local connections if the limit is exceeded. Servers
	// rank each other in the same way, so together they close only the excess.
	Senior int64
	// Leafs counts leaf node connections, which have a limit of their own.
	Leafs int64
}

// SetRemoteConnections records the remote connections of an account, which need not be defined yet. It closes the
// newest local connections that no longer fit.
func (m *Manager) SetRemoteConnections(name string, remote RemoteConnections) {
	if remote.Total == 0 && remote.Leafs == 0 {
		m.remoteConns.Delete(name)
		return
	}
	m.remoteConns.Store(name, remote)
	a := m.config.Dispatcher.ActiveAccount(name)
	if a == nil {
		return
	}
	if limit := m.localLimit(a.Account); limit >= 0 && a.Connections() > limit {
		m.enforceAccountLimits(slices.DeleteFunc(m.Conns(), func(c *Conn) bool {
			g := c.login.grant.Load()
			return g == nil || g.account != a.Account
		}))
	}
}

func (m *Manager) remoteConnections(a *account.Account) RemoteConnections {
	value, _ := m.remoteConns.Load(a.Name())
	remote, _ := value.(RemoteConnections)
	return remote
}

// localLimit returns how many open connections of an account this server may keep, or a negative number for any.
func (m *Manager) localLimit(a *account.Account) int64 {
	limit := a.Limits().MaxConnections
	if limit < 0 {
		return limit
	}
	return max(limit-m.remoteConnections(a).Senior, 0)
}

// registerInAccount counts a new connection, unless the account has reached its limit across the cluster.
func (m *Manager) registerInAccount(a *account.Account) error {
	defer m.noteIfCrowded(a)
	if err := a.Register(); err != nil {
		return err
	}
	if m.exceedsAccountLimit(a, a.Connections()) {
		a.Unregister()
		m.config.Observer.ConnectionCountChanged(a.Name()) // the higher count may have been reported
		return account.ErrTooManyConnections
	}
	return nil
}
