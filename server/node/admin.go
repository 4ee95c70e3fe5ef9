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
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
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
	server    *http.Server    // nil until the first socket is served
	named     *socketListener // at the configured path; may be nil
	byDefault *socketListener // may be nil
}

// socketListener is a listener with its file.
type socketListener struct {
	net.Listener
	path string
}

func adminComponent(n *Node) module.Component {
	a := &adminSocket{Node: n}
	return module.Component{
		Name:    "admin",
		Start:   func(ctx context.Context, o *config.Options) error { return wiring.ApplyInitial(ctx, a, o) },
		Prepare: a.Prepare,
		Stop:    a.stop,
	}
}

// Prepare listens at a newly configured path, so that one which cannot be used refuses the reload.
func (a *adminSocket) Prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	change := &adminChange{socket: a}
	change.wantsDefault = a.config.DefaultAdminSocket && hostnet.IsSystem(a.network) && !next.Files.AdminSocketOff()
	switch path := next.Files.AdminSocket; {
	case path == "":
	case a.named != nil && isSameFile(a.named.path, path):
		change.named = a.named
	default:
		listener, err := a.listen(ctx, path)
		if err != nil {
			return nil, fmt.Errorf("cannot listen on the admin socket: %w", err)
		}
		change.named = &socketListener{listener, path}
	}
	return change, nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return a == b || errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// adminChange is the prepared state of the sockets.
type adminChange struct {
	socket       *adminSocket
	named        *socketListener
	wantsDefault bool
}

// Commit implements config.Change.
func (c *adminChange) Commit() {
	a := c.socket
	if c.named != a.named {
		a.remove(a.named)
		a.named = c.named
		a.serve(a.named)
	}
	if a.byDefault != nil {
		// A cleaner of temporary files may have deleted it.
		if _, err := os.Lstat(a.byDefault.path); errors.Is(err, fs.ErrNotExist) || !c.wantsDefault {
			a.remove(a.byDefault)
			a.byDefault = nil
		}
	}
	if a.byDefault == nil && c.wantsDefault {
		a.openDefault()
	}
}

// Abort implements config.Change.
func (c *adminChange) Abort() {
	if c.named != c.socket.named {
		c.socket.remove(c.named)
	}
}

func (a *adminSocket) openDefault() {
	err := admin.ListenDefault(a.config.File, func(path string) error {
		listener, err := listenOnSocketFile(path)
		if err == nil {
			a.byDefault = &socketListener{listener, path}
		}
		return err
	})
	if err != nil && a.named == nil {
		a.log.Warnf("Cannot create the default admin socket: %v. Set admin_socket to a path, or to false", err)
	}
	a.serve(a.byDefault)
}

// serve accepts the connections of a listener, which may be nil.
func (a *adminSocket) serve(l *socketListener) {
	if l == nil {
		return
	}
	if a.server == nil {
		a.server = &http.Server{Handler: a.handler()}
	}
	server := a.server
	a.background.Go(func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			a.log.Errorf("Error serving the admin socket: %v", err)
		}
	})
}

func (a *adminSocket) handler() http.Handler {
	mux := http.NewServeMux()
	for _, e := range append(a.endpoints(), a.loginEndpoint(), system.About(admin.AskOrigin.Serve(a.origin))) {
		mux.Handle("POST /"+e.Name(), endpointHandler(a.log, e))
	}
	backup, found := module.Find[wiring.Backup](a.host)
	if !found {
		backup = missingHandler(admin.StoreBackup.Module(), http.StatusNotImplemented)
	}
	mux.Handle("POST /"+admin.StoreBackup.Name(), backup)
	mux.HandleFunc("POST /"+admin.PluginConnect.Name(), a.serveDeployer)
	mux.HandleFunc("POST /"+admin.StoreConnect.Name(), a.serveRestorer)
	return mux
}

func (a *adminSocket) origin(struct{}) (origin admin.Origin, err error) {
	origin.Variables = a.config.Variables.Hashes()
	if address, listens := a.broker.Addr().(*net.TCPAddr); listens {
		origin.Port = address.Port
	}
	if a.config.File != "" {
		origin.File, err = abspath.Of(a.config.File)
	}
	return origin, err
}

// remove closes a listener, which may be nil. Its connections stay open, since one may have requested this reload.
func (a *adminSocket) remove(l *socketListener) {
	if l == nil {
		return
	}
	_ = l.Close() // a shutdown has closed it already
	if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Errorf("Cannot remove the admin socket: %v", err)
	}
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
	a.remove(a.named)
	a.remove(a.byDefault)
}

func (a *adminSocket) listen(ctx context.Context, path string) (net.Listener, error) {
	if hostnet.IsSystem(a.network) {
		return listenOnSocketFile(path)
	}
	return a.network.Listen(ctx, "unix", path)
}

// CheckSocketPath refuses the path of an admin socket that is too long, or that names a file with data.
func CheckSocketPath(path string) error {
	if len(path) > maxSocketPath {
		return fmt.Errorf("%s: the path has %d bytes, and this system allows %d", path, len(path), maxSocketPath)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		return fmt.Errorf("%s is a file with data, not a socket", path)
	}
	return nil
}

// listenOnSocketFile creates a socket that only this user can open. It replaces a stale one.
func listenOnSocketFile(path string) (net.Listener, error) {
	if strings.HasPrefix(path, "@") { // Linux would make an abstract socket, which has no permissions
		path = "./" + path
	}
	if err := CheckSocketPath(path); err != nil {
		return nil, err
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

func endpointHandler(log panics.Logger, e system.Endpoint) http.Handler {
	// Package http would recover from any panic too, but send no response.
	answer := func(body []byte) (_ any, err error) {
		defer panics.Recover(log, &err)
		data, err := e.Answer(body)
		if err != nil || data == nil {
			return nil, err
		}
		encoded, err := json.Marshal(data) // here, so that a failure is the response
		return json.RawMessage(encoded), err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxAdminRequest))
		var response AdminResponse
		if err == nil {
			response.Data, err = answer(body)
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			response = AdminResponse{Error: err.Error()}
			w.WriteHeader(http.StatusInternalServerError)
		}
		_ = json.NewEncoder(w).Encode(response) // the client may have disconnected
	})
}
