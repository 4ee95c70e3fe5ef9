package daemon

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
	"path/filepath"
	"time"

	"github.com/trellismq/trellis/plugins/system"
)

// adminListener answers requests of commands that run on this machine.
type adminListener struct {
	path   string
	server *http.Server
}

const (
	// adminMode lets the owner of the process in, and nobody else.
	adminMode fs.FileMode = 0o600
	// adminRequest is how long a request may be.
	adminRequest = 1 << 20
	// adminClose bounds how long answers under way may take at the end.
	adminClose = time.Second
)

// AdminAnswer is what a command reads: data, or what went wrong.
type AdminAnswer struct {
	Data  any    `json:"data,omitempty"`
	Error string `json:"error,omitempty"`
}

// startAdmin listens on the configured socket, if there is one, for the requests that the
// system account answers as well: POST /PLUGIN.STATUS. Backups are given here only.
func (s *server) startAdmin() error {
	path := s.options.Files.AdminSocket
	if path == "" {
		return nil
	}
	l, err := listenPrivately(path)
	if err != nil {
		return fmt.Errorf("cannot listen on the admin socket: %w", err)
	}
	mux := http.NewServeMux()
	for _, e := range append(serverEndpoints(s.documents), s.pluginEndpoints()...) {
		mux.Handle("POST /"+e.Name(), answered(e))
	}
	mux.HandleFunc("POST /"+BackupVerb, s.serveBackup)
	s.admin = &adminListener{path, &http.Server{Handler: mux}}
	go func() {
		if err := s.admin.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Errorf("The admin socket is closed: %v", err)
		}
	}()
	return nil
}

// listenPrivately makes a socket that was never open to others: it gets its name when it has
// its mode. One that an earlier server left behind is replaced.
func listenPrivately(path string) (net.Listener, error) {
	if conn, err := net.Dial("unix", path); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: a server listens there already", path)
	}
	dir, err := os.MkdirTemp(filepath.Dir(path), ".admin-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // an empty folder at worst
	first := filepath.Join(dir, "s")
	l, err := net.Listen("unix", first)
	if err != nil {
		return nil, err
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	if err = os.Chmod(first, adminMode); err == nil {
		err = os.Rename(first, path)
	}
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// answered serves an endpoint.
func answered(e system.Endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, adminRequest))
		var answer AdminAnswer
		if err == nil {
			answer.Data, err = e.Answer(body)
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			answer = AdminAnswer{Error: err.Error()}
			w.WriteHeader(http.StatusInternalServerError)
		}
		_ = json.NewEncoder(w).Encode(answer) // the command may be gone
	})
}

// stopAdmin lets answers under way end.
func (s *server) stopAdmin() {
	if s.admin == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), adminClose)
	defer cancel()
	_ = s.admin.server.Shutdown(ctx)
	if err := os.Remove(s.admin.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Errorf("The admin socket is left behind: %v", err)
	}
}
