package differential

import (
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// runTool runs a program in a folder, and fails the test if the program does.
func runTool(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := server.Command(t, program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", filepath.Base(program), args, err, out)
	}
}

// TestAccountBackupsOfNATSServer loads what "nats account backup" saves from nats-server into Trellis, with "store
// import" and with "nats account restore". Both must give what nats-server had.
func TestAccountBackupsOfNATSServer(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: backups of nats-server, because the nats command is missing")
	}
	const config = "jetstream { store_dir: data }" + changeoverAccounts
	users, backups := []string{"shop", "bank"}, t.TempDir()
	account := func(t *testing.T, s *server.Server, user string, args ...string) {
		args = append([]string{"--no-context", "--timeout", "1m", "-s", s.URL(user + ":p"), "account"}, args...)
		runTool(t, backups, "nats", args...)
	}
	original := server.Start(t, server.Options{Program: referenceBinary, Config: config})
	fillServer(t, original, 15)
	// A backup has a source's position only in its messages, so the last one of this stream must not be deleted.
	shop := tenantOf(t, original, "shop")
	shop.api("STREAM.DELETE.DRAINED", "")
	shop.stream("DRAINED", `,"sources":[{"name":"UP"}]`)
	shop.awaitLast("DRAINED", 9)
	for _, user := range users {
		account(t, original, user, "backup", "--force", user)
	}
	// A backup does not say when a stream or consumer was created. A source replaces its consumer, as checked below.
	saved := func(t *testing.T, s *server.Server) inventory {
		all := takeInventory(t, s)
		maps.DeleteFunc(all, func(key, _ string) bool {
			return strings.HasSuffix(key, " created") || strings.Contains(key, "JS_SRC_")
		})
		return all
	}
	want, wantNext := saved(t, original), continueWork(t, original, 15)
	compare := func(t *testing.T, s *server.Server) {
		want.require(t, saved(t, s))
		wantNext.require(t, continueWork(t, s, 15))
		tenantOf(t, s, "shop").await("STREAM.INFO.QUEUE", "", func(info any) bool {
			return number(info, "state", "consumer_count") == 1 && number(info, "state", "messages") == 0
		})
	}

	t.Run("nats account restore", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: config})
		for _, user := range users {
			account(t, s, user, "restore", user)
		}
		compare(t, s)
	})
	t.Run("store import", func(t *testing.T) {
		t.Parallel()
		o := server.Options{Dir: t.TempDir(), File: "server.conf", Config: config}
		server.Start(t, o).Stop()
		for _, user := range users {
			runTool(t, o.Dir, server.Binary(t), "store", "import", "-c", o.File, "--account", strings.ToUpper(user),
				"--from", filepath.Join(backups, user))
		}
		compare(t, server.Start(t, o))
	})
}
