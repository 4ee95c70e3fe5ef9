//go:build integration

package streamingdaemon

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// oldNode is the data of a node of the original's cluster.
type oldNode struct{ dir, raft string }

func (n oldNode) options(more ...string) server.Options {
	return args("-st file -clustered -cluster_bootstrap -cluster_node_id a",
		append(more, "-dir", n.dir, "-cluster_log_path", n.raft)...)
}

func (n oldNode) standalone() server.Options {
	return server.Options{Config: fmt.Sprintf("streaming { store: file, dir: %q }", n.dir)}
}

// imports expects that the import command succeeds or fails with the text.
func (n oldNode) imports(t *testing.T, succeeds bool, text string, flags ...string) {
	t.Helper()
	out, ok := importCommand(t, file(t, n.standalone().Config), flags...)
	if ok != succeeds || !strings.Contains(out, text) {
		t.Fatalf("want %q, got: %s", text, out)
	}
}

func testClusterImport(t *testing.T, old original) {
	t.Parallel()
	filled := oldNode{t.TempDir(), t.TempDir()}
	times := old.fill(t, filled.options())
	copied := func(t *testing.T) oldNode {
		t.Parallel()
		n := oldNode{t.TempDir(), t.TempDir()}
		must(t, os.CopyFS(n.dir, os.DirFS(filled.dir)))
		must(t, os.CopyFS(n.raft, os.DirFS(filled.raft)))
		return n
	}

	t.Run("durables continue from the Raft log in a new cluster", func(t *testing.T) {
		n := copied(t)
		before := oldFiles(t, n.raft)
		n.imports(t, true, "messages: 8, subscriptions: 2, clients: 0", "--raft-log", n.raft)
		continues(t, start(t, n.options()), times)
		if !maps.Equal(before, oldFiles(t, n.raft)) {
			t.Error("the Raft log has changed")
		}
	})
	t.Run("messages that only the Raft log has are imported", func(t *testing.T) {
		n := copied(t)
		must(t, os.RemoveAll(filepath.Join(n.dir, "orders")))
		n.imports(t, true, "channels: 1, messages: 8", "--raft-log", n.raft)
		continues(t, start(t, n.standalone()), times)
	})
	t.Run("a snapshot and the entries after it", func(t *testing.T) {
		n := copied(t)
		if out, err := exec.Command(old.snapshotter, "a", n.dir, n.raft).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		s := old.start(t, n.options())
		c := connect(t, s.URL(""), "test-cluster", "running")
		live := subscribe(t, c, "live", "")
		publish(t, c, "live", 1, 300) // a log of many pages
		for seq := range uint64(300) {
			ack(t, live.expect(seq+1)...)
		}
		must(t, live.Close())
		live = subscribe(t, c, "live", "", stan.StartAtSequence(301))
		s.Stop()

		state, err := filepath.Glob(filepath.Join(n.raft, "test-cluster", "snapshots", "*", "state.bin"))
		must(t, err)
		flip := func(b []byte) []byte { b[9] ^= 1; return b }
		edit(t, state[0], flip)
		n.imports(t, false, "state.bin: corrupted data", "--raft-log", n.raft)
		edit(t, state[0], flip)
		aside := filepath.Join(t.TempDir(), "orders")
		must(t, os.Rename(filepath.Join(n.dir, "orders"), aside))
		n.imports(t, false, `this node lacks message 1 of channel "orders"`, "--raft-log", n.raft)
		must(t, os.Rename(aside, filepath.Join(n.dir, "orders")))

		n.imports(t, true, "messages: 308, subscriptions: 3, clients: 1", "--raft-log", n.raft)
		o := n.standalone()
		o.Listen, o.Args = s.Addr(), web.AnyPort
		s = start(t, o)
		web.Of(s, t).Until("/varz", func(o web.Object) bool {
			return web.Number(t, o, "connections") == 1 && c.NatsConn().IsConnected()
		})
		publish(t, c, "live", 301, 301)
		live.expect(301)
		continues(t, s, times)
	})
	t.Run("a missing or truncated Raft log is refused unless only messages are wanted", func(t *testing.T) {
		n := copied(t)
		refused(t, n.standalone(), "--raft-log")
		edit(t, filepath.Join(n.raft, "test-cluster", "raft.log"), func(b []byte) []byte { return b[:2*os.Getpagesize()] })
		n.imports(t, false, "unexpected EOF", "--raft-log", n.raft)
		n.imports(t, true, "messages: 8, subscriptions: 0", "--messages-only")
		subscribe(t, connect(t, start(t, n.standalone()).URL(""), "test-cluster", "c"), "orders", "").expect(1, 2, 3)
	})
	t.Run("an encrypted Raft log in the default place is imported at the start", func(t *testing.T) {
		t.Parallel()
		work, dir := t.TempDir(), t.TempDir()
		o := args("-st file -encryption_key k -clustered -cluster_bootstrap -cluster_node_id a -dir", dir)
		o.Dir = work
		times := old.fill(t, o)
		oldNode{dir: t.TempDir()}.imports(t, false, "it is encrypted: configure the encryption key",
			"--from", dir, "--raft-log", filepath.Join(work, "test-cluster", "a"))
		o = args("-st file -encryption_key k -dir", dir)
		o.Dir = work
		continues(t, start(t, o), times)
	})
}
