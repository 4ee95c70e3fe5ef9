//go:build integration

package interop

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// outageCommands run a client that must outlast an outage, by the client's name.
var outageCommands = map[string][]string{
	"nats.js":   {"node", "outage.mjs", "@nats-io/transport-node"},
	"nats.js 2": {"node", "outage.mjs", "nats"},
	"nats.py":   {".venv/bin/python", "outage.py"},
}

// outlastOutage restarts the server while its web service fails. Clients give up after two authorization errors, so
// the service fails twice.
func (c client) outlastOutage(t *testing.T, command []string) {
	var failures atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if failures.Add(-1) >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"result":"allow"}`)
	}))
	defer service.Close()
	options := server.Options{
		Config: fmt.Sprintf("auth: [{driver: http, config: {url: %q}}]\nauthorization { timeout: 30 }", service.URL),
	}
	broker := server.Start(t, options)
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.path(command[0]), command[1:]...)
	cmd.Dir = c.folder
	cmd.Env = append(os.Environ(), "NATS_URL="+broker.URL(""))
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	if lines.Scan() {
		failures.Store(2)
		broker.Kill()
		options.Listen = broker.Addr()
		server.Start(t, options)
		lines.Scan()
	}
	if err := cmd.Wait(); err != nil || lines.Text() != "reconnected" || failures.Load() >= 0 {
		t.Errorf("the client ends with %q and %v, and %d failures are left", lines.Text(), err, failures.Load())
	}
}
