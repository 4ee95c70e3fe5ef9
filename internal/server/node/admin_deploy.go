package node

import (
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/internal/plugin/observe"
	"github.com/trellismq/trellis/sdk/auth"
)

// serveDeployer upgrades a request to a client connection for deployments. They need a connection, because an upload
// and a change in progress end with it.
func (a *adminSocket) serveDeployer(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != admin.UpgradeProtocol {
		http.Error(w, "this request needs the header Upgrade: "+admin.UpgradeProtocol, http.StatusUpgradeRequired)
		return
	}
	pipe, err := a.connectDeployer()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer pipe.Close()
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", admin.UpgradeProtocol)
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return // the client has disconnected
	}
	defer conn.Close()
	// The end of either direction closes the connection from which the other one reads.
	go func() {
		defer pipe.Close()
		_, _ = io.Copy(pipe, buffered.Reader)
	}()
	_, _ = io.Copy(conn, pipe)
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
	return a.servePipe(a.accountProtocol("admin", account, permissions), session.Origin{})
}
