//go:build integration && unix

package registry

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestDeployThroughTheAdminSocket(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startConfigured(accounts + "admin_socket: admin, jetstream { store_dir: state }\n" +
		"deployments { accounts: [APP] }")
	w.env = append(w.env, "NATS_PASSWORD=wrong")

	w.run(deployRedact + "-c server.conf redact redact.wasm").succeeds("Deployed redact version 1")
	b.expect(order, maskedOrder)
	w.run("trellis plugin remove --socket admin redact").succeeds("Removed redact")
	b.expect(order, order)
	w.run("trellis plugin rollback -c server.conf redact").succeeds("version 1")
	b.expect(order, maskedOrder)
	w.run("trellis plugin history -c server.conf redact").succeeds("module:admin (SYS)")

	w.run(deployRedact + "-c server.conf --owner APP own redact.wasm").succeeds("version 1")
	w.run("TRELLIS_ADMIN_SOCKET=admin trellis plugin remove --user app --password secret own").succeeds("Removed")
	mixed := w.run("trellis plugin remove -c server.conf --user app --password secret redact")
	mixed.expect(2, mixed.stderr, []string{"--owner ACCOUNT"})

	// The server has no name, so its ID of 56 letters stands in.
	status := w.run("trellis plugin status -c server.conf").succeeds("deployed:v1", w.digest("redact.wasm")[7:19])
	for line := range strings.SplitSeq(status.stdout, "\n") {
		if columns := len([]rune(line)); columns > 100 {
			t.Errorf("%d columns: %s", columns, line)
		}
	}

	b.Kill()
	for _, command := range []string{"plugin history", "plugin status", "config reload"} {
		w.run("trellis " + command + " -c server.conf").fails("no server runs with the admin socket admin")
		w.run("trellis " + command + " --socket none").fails("no server runs with the admin socket none")
	}
}

func TestAdminSocketSaysWhyItCannotDeploy(t *testing.T) {
	t.Parallel()
	for config, want := range map[string]string{
		"authorization { token: secret }": "deployments are not enabled",
		"no_system_account: true":         "no system account",
	} {
		w := newWorkspace(t)
		server.Start(t, server.Options{Config: "admin_socket: admin\n" + config, Dir: w.dir})
		w.run("trellis plugin history -c server.conf").fails(want)
	}
}
