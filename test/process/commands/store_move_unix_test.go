//go:build integration && unix

package commands

import (
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// stillHeld is the exit code of a move after which the old store cannot be removed.
	stillHeld = 3

	withSocket = plainJetStream + "admin_socket: admin.sock\n"
	mainStore  = "main { driver: file, dir: main }, "
	liteStore  = "lite { driver: sqlite, file: lite.db }, "
	removable  = `Store "main" is empty on every server`
)

func withStores(stores string) string { return withSocket + "storage { " + stores + " }\n" }

func (s *swap) move(from, to string, flags ...string) result {
	s.t.Helper()
	return s.store(s.t, "move", append([]string{"--from", from, "--to", to}, flags...)...)
}

func TestServerStartsWholeWithoutTheStoreThatWasMoved(t *testing.T) {
	t.Parallel()
	const deployments = "deployments { accounts: [\"$G\"] }\n"
	s := newSwap(t, withStores(mainStore+liteStore+"default: main")+deployments)
	named := jetstream.StreamConfig{Name: "OLD", Metadata: map[string]string{"trellis.store": "main", "team": "a"}}
	repeatRequests := func() {
		_, err := s.js.UpdateStream(t.Context(), named)
		s.check(err)
		_, err = s.js.CreateStream(t.Context(), named)
		s.check(err)
	}
	repeatRequests()
	s.create("SECOND")
	module, err := os.ReadFile("../../../examples/guests/redact/redact.wasm")
	s.check(err)
	s.write(t, "redact.wasm", string(module))
	run(t, "plugin", "deploy", "-s", s.URL(""), "--on", "publish", "--subjects", "cards",
		"--config", `{"members":["card"]}`, "redact", s.path("redact.wasm")).expect(t, succeeds)

	s.move("main", "lite", "--stream", "OLD").expect(t, succeeds, "moved 1 item", `stream "SECOND"`, "deployed")
	s.move("main", "lite").expect(t, stillHeld, "moved 2 items", "Do not remove", "`default`")
	repeatRequests()
	s.Reload(withStores(mainStore+liteStore+"default: lite") + deployments)
	if r := s.move("main", "lite").expect(t, succeeds, removable); strings.Contains(r.stdout, ": moved") {
		t.Errorf("something has returned to the old store:\n%s", r.stdout)
	}

	s.Kill()
	s.check(os.RemoveAll(s.path("main")))
	s.start(withStores(liteStore+"default: lite") + deployments)
	repeatRequests()
	s.expect("OLD", "SECOND")
	run(t, "plugin", "history", "-s", s.URL(""), "redact").expect(t, succeeds, "Current: version 1")
	for _, line := range s.Log() {
		if strings.Contains(line.Text, "offline") {
			t.Error(line.Text)
		}
	}
}

func TestStoreMoveLeavesTheImplicitStore(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withSocket)
	s.Reload(withSocket + liteBlock)
	s.WaitForAt("WRN", "online=trellis store move --from default --to lite")
	s.move("default", "lite").expect(t, succeeds, "moved 1 item", "The implicit store is empty")
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	s.create("NEW")
	s.Kill()
	s.start(withSocket + liteBlock)
	s.expect("NEW")
}

func TestStoreMoveSaysThatTheTargetLiesInTheOldDirectory(t *testing.T) {
	t.Parallel()
	const nested = "lite { driver: sqlite, file: main/lite.db }, "
	s := newSwap(t, withStores(mainStore+"default: main"))
	s.Reload(withStores(mainStore + nested + "default: lite"))
	s.move("main", "lite").expect(t, succeeds, `keep the directory of store "main", which also holds "lite.db"`)
}

func TestStoreMoveTakesTheStreamsOfARemovedAccount(t *testing.T) {
	t.Parallel()
	const account = "accounts { A { jetstream: enabled, users: [{user: a}] } }\nno_auth_user: a\n"
	s := newSwap(t, withStores(mainStore+liteStore+"default: main")+account)
	s.Stop()
	s.start(withStores(mainStore + liteStore + "default: lite"))
	s.move("main", "lite").expect(t, succeeds, "moved 1 item", removable)
	s.Stop()
	s.start(withStores(liteStore+"default: lite") + account)
	s.expect("OLD")
}

func TestStoreMoveRefusesWhatItCannotDo(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withStores(mainStore+liteStore+"default: main"))
	s.move("main", "main").expect(t, misused, "to itself")
	s.move("main", "lite", "--stream", "").expect(t, misused, "must not be empty")
	s.move("mian", "lite").expect(t, fails, `no server has a store "mian"`)
	s.move("main", "light").expect(t, fails, `there is no store "light"`)
	s.move("main", "memory").expect(t, fails, "loses its data at a restart")
	s.move("main", "lite", "--stream", "NONE").expect(t, fails, "no stream matches")
	run(t, "store", "move", "-s", s.URL(""), "--from", "main", "--to", "lite").expect(t, fails, "system account")
	s.expect("OLD")

	s.Stop()
	s.start("store_dir: data\nadmin_socket: admin.sock\nstorage { " + mainStore + liteStore + "default: lite }")
	s.move("main", "lite").expect(t, stillHeld, "nothing running on the server owns", "OLD")
	s.Stop()
	s.start(withStores(liteStore + "default: lite"))
	s.move("main", "lite").expect(t, stillHeld, "logs that are offline")
}
