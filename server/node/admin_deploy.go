package node

import (
	"errors"
	"net"
	"net/http"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
)

// serveDeployer upgrades a request to a client connection for deployments. They need a connection, because an upload
// and a change in progress end with it.
func (a *adminSocket) serveDeployer(w http.ResponseWriter, r *http.Request) {
	upgradeToClient(w, r, a.connectDeployer)
}

// connectDeployer opens a connection in the system account that can publish only deployment requests.
func (a *adminSocket) connectDeployer() (net.Conn, error) {
	if err := a.checkAccepting(); err != nil {
		return nil, err
	}
	account := a.broker.SystemAccount()
	if account == "" {
		return nil, errors.New("the server has no system account: connect as a user of an account that may deploy")
	}
	permissions := new(auth.Permissions)
	permissions.Publish.Allow = []string{observe.TenantPrefix + "PLUGIN.>"}
	permissions.Subscribe.Allow = []string{admin.InboxPrefix + ".>"}
	return a.servePipe(a.accountProtocol(admin.ModuleName, account, permissions), session.Origin{})
}
