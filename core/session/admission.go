package session

import (
	"fmt"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/sdk/auth"
)

// hasRoomBeside reports whether the server admits another client while it has so many.
func (m *Manager) hasRoomBeside(connections int) bool {
	return connections < m.Settings().MaxConnections
}

// exceedsAccountLimit reports whether so many local connections, with those on other servers, are too many.
func (m *Manager) exceedsAccountLimit(a *account.Account, local int64) bool {
	limit := a.Limits().MaxConnections
	return limit >= 0 && local+m.remoteConnections(a).Total > limit
}

// mayNotSubscribe reports whether a user has a JWT, and an effective limit that allows no subscription.
func mayNotSubscribe(id *auth.Identity, limit int64) bool { return limit == 0 && id.Issuer != "" }

// TryAdmission applies the rules that follow authentication to a user of an account, without a connection. It returns
// the user's effective permissions, or says why a client would be refused now.
func (m *Manager) TryAdmission(a *auth.Attempt, id *auth.Identity, in *account.Account) (*auth.Permissions, error) {
	settings := m.Settings()
	g, err := m.newGrant(a, id, in, nil)
	switch {
	case !m.hasRoomBeside(m.Len()):
		return nil, fmt.Errorf("the server has reached its limit of %d connections", settings.MaxConnections)
	case err != nil:
		return nil, fmt.Errorf("permissions of the user: %w", err)
	case m.exceedsAccountLimit(in, in.Connections()+1):
		return nil, fmt.Errorf("the account %q has reached its limit of %d connections",
			in.Name(), in.Limits().MaxConnections)
	case mayNotSubscribe(id, settings.subscriptionLimit(in.Limits(), id)):
		return nil, fmt.Errorf("the JWT of the user or of the account %q allows no subscription", in.Name())
	}
	return g.rules, nil
}
