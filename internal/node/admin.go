package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/system"
)

const (
	// maxSocketPath is the longest path of a socket, in bytes: 107 on Linux and Windows, 103 on macOS.
	maxSocketPath = len(syscall.RawSockaddrUnix{}.Path) - 1
	// maxAdminRequest is the largest request body, in bytes.
	maxAdminRequest = 1 << 20
)

// AdminResponse is the JSON body of a response on the admin socket: data or an error.
type AdminResponse struct {
	Data  any    `json:"data,omitempty"`
	Error string `json:"error,omitempty"`
}

// adminSocket serves the system account's server endpoints to local commands, as in POST /PLUGIN.STATUS. Backups are
// available only here.
type adminSocket struct {
	*Node
	path   string
	server *http.Server // nil unless it listens
}

func adminComponent(n *Node) module.Component {
	a := &adminSocket{Node: n}
	return module.Component{
		Name:    "admin",
		Enabled: func(o *config.Options) bool { return o.Files.AdminSocket != "" },
		Start:   a.start,
		Stop:    a.stop,
	}
}

func (a *adminSocket) start(ctx context.Context, o *config.Options) error {
	a.path = o.Files.AdminSocket
	listener, err := a.listen(ctx)
	if err != nil {
		return fmt.Errorf("cannot listen on the admin socket: %w", err)
	}
	mux := http.NewServeMux()
	for _, e := range append(a.endpoints(), a.loginEndpoint()) {
		mux.Handle("POST /"+e.Name(), endpointHandler(e))
	}
	backup, found := module.Find[wiring.Backup](a.host)
	if !found {
		backup = missingHandler(admin.StoreBackup.Module(), http.StatusNotImplemented)
	}
	mux.Handle("POST /"+admin.StoreBackup.Name(), backup)
	server := &http.Server{Handler: mux}
	a.server = server
	a.background.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			a.log.Errorf("Error serving the admin socket: %v", err)
		}
	})
	return nil
}

func (a *adminSocket) stop(context.Context) {
	if a.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), wiring.DrainTimeout)
	defer cancel()
	if a.server.Shutdown(ctx) != nil {
		_ = a.server.Close() // aborts the responses that are still in progress
	}
	a.server = nil
	if err := os.Remove(a.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Errorf("Cannot remove the admin socket: %v", err)
	}
}

func (a *adminSocket) listen(ctx context.Context) (net.Listener, error) {
	if hostnet.IsSystem(a.network) {
		return listenOnSocketFile(a.path)
	}
	return a.network.Listen(ctx, "unix", a.path)
}

// listenOnSocketFile creates a socket that only this user can open. It replaces a stale one.
func listenOnSocketFile(path string) (net.Listener, error) {
	if strings.HasPrefix(path, "@") { // Linux would make an abstract socket, which has no permissions
		path = "./" + path
	}
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("%s: the path has %d bytes, and this system allows %d", path, len(path), maxSocketPath)
	}
	if conn, err := net.Dial("unix", path); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: another server is listening on it", path)
	}
	if err := syscall.Unlink(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, &fs.PathError{Op: "replace", Path: path, Err: err}
	}
	return listenPrivately(path)
}

func endpointHandler(e system.Endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxAdminRequest))
		var response AdminResponse
		if err == nil {
			response.Data, err = e.Answer(body)
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			response = AdminResponse{Error: err.Error()}
			w.WriteHeader(http.StatusInternalServerError)
		}
		_ = json.NewEncoder(w).Encode(response) // the client may have disconnected
	})
}
