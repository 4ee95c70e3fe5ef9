package node

import (
	"io"
	"net"
	"net/http"

	"github.com/trellismq/trellis/internal/base/admin"
)

// upgradeToClient turns a request on the admin socket into the client connection that connect opens.
func upgradeToClient(w http.ResponseWriter, r *http.Request, connect func() (net.Conn, error)) {
	if r.Header.Get("Upgrade") != admin.UpgradeProtocol {
		http.Error(w, "this request needs the header Upgrade: "+admin.UpgradeProtocol, http.StatusUpgradeRequired)
		return
	}
	pipe, err := connect()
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
