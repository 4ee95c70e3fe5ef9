//go:build integration

package interop

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// rejectionCommands run a client that prints why its publish to a stream fails, by the client's name.
var rejectionCommands = map[string][]string{
	"nats.js":   {"node", "rejection.mjs", "@nats-io/transport-node"},
	"nats.js 2": {"node", "rejection.mjs", "nats"},
	"nats.py":   {".venv/bin/python", "rejection.py"},
}

func (c client) showRejection(t *testing.T, command []string) {
	broker := server.Start(t, server.Options{
		Config: `transforms: [{name: ban, driver: rule, on: publish, subjects: orders,
			config: {rules: [{reject: '"closed"'}]}}]`,
	})
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.path(command[0]), command[1:]...)
	cmd.Dir = c.folder
	cmd.Env = append(os.Environ(), "NATS_URL="+broker.URL(""))
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil || strings.TrimSpace(string(out)) != "rejected by ban: closed" {
		t.Errorf("the client ends with %q and %v", out, err)
	}
}
