//go:build integration

package streamingdaemon

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/migration/stanstore"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// original is the real nats-streaming-server.
type original struct{ program, snapshotter, source string }

func buildOriginal(t *testing.T) original {
	if os.Getenv("TRELLIS_INTEROP") == "" {
		t.Skip("set TRELLIS_INTEROP=1 to build nats-streaming-server and import its stores")
	}
	const module = "github.com/nats-io/nats-streaming-server"
	run := func(args ...string) string {
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Stderr = "original", os.Stderr
		out, err := cmd.Output()
		must(t, err)
		return strings.TrimSpace(string(out))
	}
	program, snapshotter := filepath.Join(t.TempDir(), "original.exe"), filepath.Join(t.TempDir(), "snapshot.exe")
	run("build", "-o", program, module)
	run("build", "-o", snapshotter, "./snapshot")
	return original{program, snapshotter, run("list", "-m", "-f", "{{.Dir}}", module)}
}

func (o original) start(t *testing.T, options server.Options) *server.Server {
	t.Helper()
	options.Program = o.program
	s := server.Start(t, options)
	s.WaitFor(ready)
	return s
}

// fill has the original write a history, and returns the times of the messages in "orders".
func (o original) fill(t *testing.T, options server.Options) (times []int64) {
	t.Helper()
	s := o.start(t, options)
	c := connect(t, s.URL(""), "test-cluster", "me")
	publish(t, c, "orders", 1, 8)
	for _, queue := range []string{"", "workers"} {
		durable := subscribe(t, c, "orders", queue, stan.DurableName("d"), stan.MaxInflight(3))
		first := durable.expect(1, 2, 3)
		ack(t, first[0], first[2])
		durable.expect(4, 5)
		must(t, durable.Close())
	}
	removed := subscribe(t, c, "orders", "", stan.DurableName("removed"))
	for _, m := range removed.expect(1, 2, 3, 4, 5, 6, 7, 8) {
		times = append(times, m.Timestamp)
	}
	must(t, removed.Unsubscribe())
	must(t, c.Close())
	s.Stop()
	return times
}

// continues checks that a server goes on where fill has left off.
func continues(t *testing.T, s *server.Server, times []int64) {
	t.Helper()
	c := connect(t, s.URL(""), "test-cluster", "me")
	for _, queue := range []string{"", "workers"} {
		for _, m := range subscribe(t, c, "orders", queue, stan.DurableName("d")).expect(2, 4, 5, 6, 7, 8) {
			if m.Redelivered != (m.Sequence <= 5) || m.Timestamp != times[m.Sequence-1] {
				t.Errorf("queue %q got %v", queue, m)
			}
		}
	}
	publish(t, c, "orders", 9, 9)
	subscribe(t, c, "orders", "", stan.DurableName("removed"), stan.StartAtSequence(8)).expect(8, 9)
	must(t, c.Close())
}

// oldFiles returns the contents of a directory, without the store of Trellis.
func oldFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.Contains(path, stanstore.Folder) {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	}))
	return files
}

func edit(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, change(data), 0o600))
}

// importCommand runs trellis store import, and returns its output and whether it succeeded.
func importCommand(t *testing.T, config string, args ...string) (string, bool) {
	args = append([]string{"store", "import", "-c", config}, args...)
	out, err := exec.Command(server.Binary(t), args...).CombinedOutput()
	return string(out), err == nil
}

func TestImport(t *testing.T) {
	t.Parallel()
	old := buildOriginal(t)
	filled := t.TempDir()
	times := old.fill(t, args("-st file -file_slice_max_msgs 3 -dir", filled))
	copied := func(t *testing.T) (string, server.Options) {
		t.Parallel()
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(filled)))
		return dir, args("-m -1 -st file -dir", dir)
	}

	t.Run("spec 08 #75 a file store is imported at the start and left unchanged", func(t *testing.T) {
		dir, o := copied(t)
		before := oldFiles(t, dir)
		refused(t, args("-cid other -st file -dir", dir),
			`cluster ID "other" does not match recovered value of "test-cluster"`)
		s := start(t, o)
		s.WaitFor("channels: 1, messages: 8, subscriptions: 2, clients: 0")
		continues(t, s, times)
		s.Kill()
		s = start(t, o)
		has(t, web.Of(s, t).Object("/streaming/channelsz?channel=orders"),
			"name msgs=9 bytes first_seq=1 last_seq=9 subs_count")
		s.Stop()
		if !maps.Equal(before, oldFiles(t, dir)) {
			t.Error("the old store has changed")
		}
		// Going back works, and is noticed at the next start.
		s = old.start(t, o)
		continues(t, s, times)
		s.Stop()
		refused(t, o, "the old server has written since")
	})
	t.Run("a running client continues on the imported store", func(t *testing.T) {
		_, o := copied(t)
		s := old.start(t, o)
		c := connect(t, s.URL(""), "test-cluster", "running")
		plain := subscribe(t, c, "orders", "", stan.StartWithLastReceived())
		ack(t, plain.expect(8)...)
		web.Of(s, t).Until("/streaming/clientsz?client=running&subs=1", func(o web.Object) bool {
			return strings.Contains(fmt.Sprint(o), "pending_count:0")
		})
		s.Stop()
		o.Listen = s.Addr()
		s = start(t, o)
		web.Of(s, t).Until("/varz", func(o web.Object) bool {
			return web.Number(t, o, "connections") == 1 && c.NatsConn().IsConnected()
		})
		publish(t, c, "orders", 9, 9)
		plain.expect(9)
	})
	t.Run("spec 08 #78 a truncated file fails the start unless truncation is allowed", func(t *testing.T) {
		dir, o := copied(t)
		edit(t, filepath.Join(dir, "orders", "msgs.3.dat"), func(b []byte) []byte { return b[:len(b)-3] })
		refused(t, o, "msgs.3.dat, offset 35: unexpected EOF")
		o.Args = append(o.Args, "-file_truncate_bad_eof")
		has(t, web.Of(start(t, o), t).Object("/streaming/channelsz?channel=orders"),
			"name msgs=7 bytes first_seq last_seq=7 subs_count=2")
	})
	t.Run("spec 08 #79 indexes are not needed and trailing zeros are ignored", func(t *testing.T) {
		dir, o := copied(t)
		must(t, os.Remove(filepath.Join(dir, "orders", "msgs.1.idx")))
		edit(t, filepath.Join(dir, "orders", "msgs.2.idx"), func(b []byte) []byte { return bytes.Repeat([]byte{7}, len(b)) })
		edit(t, filepath.Join(dir, "orders", "msgs.3.dat"), func(b []byte) []byte { return append(b, make([]byte, 100)...) })
		continues(t, start(t, o), times)
	})
	t.Run("spec 08 #80 a bad CRC is reported and nothing is half imported", func(t *testing.T) {
		dir, _ := copied(t)
		flip := func(b []byte) []byte { b[20] ^= 1; return b }
		edit(t, filepath.Join(dir, "orders", "msgs.2.dat"), flip)
		target := t.TempDir()
		o := server.Options{Config: fmt.Sprintf("streaming { store: file, dir: %q }", target)}
		config := file(t, o.Config)
		out, ok := importCommand(t, config, "--from", dir)
		if ok || !strings.Contains(out, "msgs.2.dat, offset 4: corrupted data") {
			t.Fatal(out)
		}
		afterFailure := t.TempDir()
		must(t, os.CopyFS(afterFailure, os.DirFS(target)))
		site := web.Of(start(t, args("-m -1 -st file -dir", afterFailure)), t)
		has(t, site.Object("/streaming/channelsz"), "cluster_id server_id now offset limit count total=0")
		edit(t, filepath.Join(dir, "orders", "msgs.2.dat"), flip)
		for _, want := range []string{"messages: 8", "has been imported already"} {
			if out, ok := importCommand(t, config, "--from", dir); !ok || !strings.Contains(out, want) {
				t.Fatal(out)
			}
		}
		continues(t, server.Start(t, o), times)
	})
	t.Run("spec 08 #81 a missing server file is a warning", func(t *testing.T) {
		dir, o := copied(t)
		must(t, os.Remove(filepath.Join(dir, "server.dat")))
		s := start(t, o)
		s.WaitForAt("WRN", "No server state recovered but channels present")
		continues(t, s, times)
	})
	t.Run("an import that is killed starts afresh", func(t *testing.T) {
		dir, o := copied(t)
		s := old.start(t, args("-st file -file_sync=false -dir", dir))
		c := connect(t, s.URL(""), "test-cluster", "bulk")
		const count = 100
		for range count {
			must(t, c.Publish("bulk", make([]byte, 200_000)))
		}
		s.Stop()
		o.Program = link(t)
		s = server.Launch(t, o)
		s.WaitFor("STREAM: Importing")
		s.Kill()
		s = start(t, o)
		continues(t, s, times)
		if got := web.Number(t, web.Of(s, t).Object("/streaming/channelsz?channel=bulk"), "msgs"); got != count {
			t.Errorf("%d messages", got)
		}
	})
	t.Run("spec 08 #85 encrypted data is imported with the key of the environment", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		o := args("-st file -encryption_key unused -dir", dir)
		o.Env = []string{"NATS_STREAMING_ENCRYPTION_KEY=right"}
		times := old.fill(t, o)
		for key, want := range map[string]string{"": "message 1 is encrypted", "unused": "message 1 cannot be decrypted"} {
			config := file(t, fmt.Sprintf("streaming { store: file, dir: %q, encryption_key: %q }", t.TempDir(), key))
			if out, ok := importCommand(t, config, "--from", dir); ok || !strings.Contains(out, want) {
				t.Errorf("key %q: %s", key, out)
			}
		}
		continues(t, start(t, o), times)
	})
	t.Run("spec 08 #86 plaintext and both ciphers in one store", func(t *testing.T) {
		dir, _ := copied(t)
		for i, cipher := range []string{"AES", "CHACHA"} {
			s := old.start(t, args("-st file -encryption_key k -encryption_cipher "+cipher+" -dir", dir))
			publish(t, connect(t, s.URL(""), "test-cluster", cipher), "orders", 9+i, 9+i)
			s.Stop()
		}
		s := start(t, args("-st file -encryption_key k -dir", dir))
		subscribe(t, connect(t, s.URL(""), "test-cluster", "c"), "orders", "", stan.StartAtSequence(8)).expect(8, 9, 10)
	})
	t.Run("cluster node", func(t *testing.T) { testClusterImport(t, old) })
	t.Run("a fault tolerance group continues on an offline import", func(t *testing.T) {
		from, _ := copied(t)
		dir := t.TempDir()
		config := func(more string) string {
			return file(t, fmt.Sprintf("streaming { store: file, dir: %q, %s }", dir, more))
		}
		out, ok := importCommand(t, config("ft_group: g"), "--from", from)
		if ok || !strings.Contains(out, "remove ft_group") {
			t.Fatal(out)
		}
		if out, ok := importCommand(t, config(""), "--from", from); !ok {
			t.Fatal(out)
		}
		nats, store := server.Start(t, server.Options{}), []string{"-st", "file", "-dir", dir}
		first, _ := member(t, nats, store)
		first.WaitFor(ready)
		second, _ := member(t, nats, store)
		first.Kill()
		second.WaitFor(ready)
		continues(t, nats, times)
	})
	t.Run("an imported store founds a cluster", func(t *testing.T) {
		dir, o := copied(t)
		o.Args = append(o.Args, "-clustered", "-cluster_bootstrap", "-cluster_node_id", "a")
		refused(t, o, "a clustered server cannot import")
		if out, ok := importCommand(t, file(t, fmt.Sprintf("streaming { store: file, dir: %q }", dir))); !ok {
			t.Fatal(out)
		}
		continues(t, start(t, o), times)
	})
	t.Run("spec 08 #84 databases are imported with and without caching", func(t *testing.T) {
		t.Parallel()
		for _, c := range []struct {
			kind                 dbserver.Kind
			driver, dsn, caching string
		}{
			{dbserver.Postgres, "postgres", " sslmode=disable", "-sql_no_caching=false"},
			{dbserver.Postgres, "postgres", " sslmode=disable readTimeout=60s", "-sql_no_caching"},
			{dbserver.MariaDB, "mysql", "", "-sql_no_caching=false"},
		} {
			t.Run(c.driver+c.caching, func(t *testing.T) {
				t.Parallel()
				db := c.kind.Start(t)
				script, err := os.ReadFile(filepath.Join(old.source, "scripts", c.driver+".db.sql"))
				must(t, err)
				for line := range strings.Lines(string(script)) {
					if c.driver == "postgres" { // which has no prefix indexes
						line = strings.Replace(line, "name(256)", "name", 1)
					}
					if strings.HasPrefix(line, "CREATE") || strings.HasPrefix(line, "ALTER") {
						must(t, db.Execute(t.Context(), line))
					}
				}
				o := args("-st sql -sql_driver "+c.driver+" "+c.caching, "-sql_source", db.DSN+c.dsn)
				times := old.fill(t, o)
				s := start(t, o)
				continues(t, s, times)
				s.Stop()
				start(t, o).WaitFor("has been imported")
				if n, err := db.Count(t.Context(), "Messages"); err != nil || n != 8 {
					t.Errorf("the old table has %d messages: %v", n, err)
				}
			})
		}
	})
}
