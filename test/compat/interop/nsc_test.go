//go:build integration

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// The tool that people manage operators, accounts and users with writes the configuration of a
// server and then pushes, pulls, revokes and prunes there.
func TestNSC(t *testing.T) {
	t.Parallel()
	for _, algorithm := range []string{"mldsa44", "ed25519"} {
		t.Run(algorithm, func(t *testing.T) {
			t.Parallel()
			manageWithNSC(t, algorithm)
		})
	}
}

func manageWithNSC(t *testing.T, algorithm string) {
	tool, err := exec.LookPath("nsc")
	if err != nil {
		t.Skip("NOT TESTED: nsc, which is not installed")
	}
	home := t.TempDir()
	nsc := func(arguments, want string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), tool, append(strings.Fields(arguments), "--all-dirs", home)...)
		command.Env = append(os.Environ(), "HOME="+home)
		out, err := command.CombinedOutput()
		if text := string(out); err != nil || !strings.Contains(text, want) {
			t.Fatalf("nsc %s: %v, want %q in\n%s", arguments, err, want, text)
		}
	}
	nsc("add operator --generate-signing-key --sys --name SHOP --alg "+algorithm, "")
	nsc("add account ORDERS", "")
	nsc("add user --account ORDERS --alg ed25519 alice", "")
	file := filepath.Join(home, "full.conf")
	nsc("generate config --nats-resolver --config-file "+file, "")
	config, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	broker := server.Start(t, server.Options{Config: strings.Replace(string(config), "allow_delete: false", "allow_delete: true", 1)})
	nsc("edit operator --service-url "+broker.URL("")+" --account-jwt-server-url "+broker.URL(""), "")

	nsc("push --all", "pushed to a total of 1 nats-server")
	nsc("tool rtt --account ORDERS --user alice", "round trip time")
	nsc("tool pub --account ORDERS --user alice orders.new 1", `Published [orders.new] : "1"`)
	closed := make(chan error, 1)
	natsgo.Connect(t, broker.URL(""), nats.UserCredentials(filepath.Join(home, "keys", "creds", "SHOP", "ORDERS", "alice.creds")), nats.NoReconnect(),
		nats.ClosedHandler(func(nc *nats.Conn) { closed <- nc.LastError() }))

	nsc("add account BILLING", "")
	nsc("push --account BILLING", "jwt updated")
	nsc("pull --all", `stored account "BILLING"`)
	nsc("delete account BILLING --force", "")
	nsc("push --all --prune", "pruned")

	nsc("revocations add-user --account ORDERS --name alice", "")
	nsc("push --account ORDERS", "jwt updated")
	if err := natsgo.Await(t, "the end of a revoked user", closed); err == nil {
		t.Error("a revoked user was told nothing")
	}
}
