package node

import (
	"net"
	"net/http"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/sdk/auth"
)

// serveRestorer upgrades a request to a client connection for `trellis store restore --stream`.
func (a *adminSocket) serveRestorer(w http.ResponseWriter, r *http.Request) {
	account := r.URL.Query().Get(admin.AccountParameter)
	upgradeToClient(w, r, func() (net.Conn, error) { return a.connectRestorer(account) })
}

// connectRestorer opens a connection in an account that can only list and restore streams. Without an account, it can
// only ask the other servers for their stores and disks.
func (a *adminSocket) connectRestorer(account string) (net.Conn, error) {
	if err := a.checkAccepting(); err != nil {
		return nil, err
	}
	permissions := new(auth.Permissions)
	permissions.Publish.Allow = []string{"$JS.API.STREAM.RESTORE.*", "$JS.SNAPSHOT.RESTORE.>", "$JS.API.STREAM.LIST"}
	if account == "" {
		account = a.broker.SystemAccount()
		permissions.Publish.Allow = []string{
			"$SYS.REQ.SERVER.PING.STATSZ", "$SYS.REQ.SERVER.*." + admin.StoreInspect.Name(),
		}
	}
	if err := a.checkAccount(account); err != nil {
		return nil, err
	}
	permissions.Subscribe.Allow = []string{admin.InboxPrefix + ".>"}
	return a.servePipe(a.accountProtocol(admin.ModuleName, account, permissions), session.Origin{})
}
