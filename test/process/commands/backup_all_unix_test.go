//go:build integration && unix

package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const twoStores = plainJetStream + `storage {
	default: main
	main { driver: file, dir: main }
	lite { driver: sqlite, file: lite.db }
}
`

func (s *swap) moveStream(name, from, to string) {
	s.t.Helper()
	s.store(s.t, "move", "--stream", name, "--from", from, "--to", to).expect(s.t, succeeds)
}

// backedUpSwap has OLD in main and SECOND in lite, and both in the file "all".
func backedUpSwap(t *testing.T) *swap {
	s := newSwap(t, twoStores)
	s.create("SECOND")
	s.moveStream("SECOND", "main", "lite")
	s.store(t, "backup", "--all", "--out", "all").expect(t, succeeds, `"main": 3 logs`, `"lite": 3 logs`)
	return s
}

func TestBackupHasAllStoresUnlessOneIsNamed(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	both := []string{`"main": 3 logs`, `"lite": 3 logs`}
	s.store(t, "backup", "--out", "online").expect(t, succeeds, both...)
	s.Stop()
	s.store(t, "backup", "--out", "offline").expect(t, succeeds, both...)
	s.store(t, "backup", "--store", "lite", "--out", "one").expect(t, succeeds, "backed up 3 logs")
	for _, name := range []string{"online", "offline"} {
		fresh := storehouse{t.TempDir()}
		fresh.write(t, "server.conf", twoStores)
		fresh.store(t, "restore", "--from", s.path(name)).expect(t, succeeds, `store "main"`, `store "lite"`)
	}
}

func TestBackupOfASingleStoreHasTheAccountJWTs(t *testing.T) {
	t.Parallel()
	operator := realm.New(t)
	config := plainJetStream + operator.Config("{ type: full, dir: jwt }", operator.System, operator.Account("SHOP"))
	h := storehouse{t.TempDir()}
	s := server.Start(t, server.Options{Dir: h.dir, Config: config})
	h.store(t, "backup", "--out", "online").expect(t, succeeds, "the account resolver: 2 files")
	s.Stop()
	h.store(t, "backup", "--out", "offline").expect(t, succeeds, "the account resolver: 2 files")
}

func TestBackupOfAServerFailsWhileAStoreIsOffline(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.Stop()
	s.start(strings.Replace(twoStores, "lite {", "# {", 1))
	s.store(t, "backup", "--all", "--out", "b").expect(t, fails, `store "lite" holds data`)
	s.Stop()
	s.store(t, "backup", "--all", "--out", "b").expect(t, fails, `store "lite" holds data`)
}

func TestRestoreOfAServerChecksEverythingFirst(t *testing.T) {
	t.Parallel()
	backup := backedUpSwap(t).path("all")
	content, err := os.ReadFile(backup)
	must(t, err)
	short := string(content[:len(content)/2])
	content[bytes.LastIndex(content, []byte("confidential"))]++
	for _, c := range []struct{ config, backup, want string }{
		{plainJetStream + liteBlock, backup, `it has store "main"`},
		{strings.Replace(twoStores, "file, dir: main", "memory", 1), backup, `it has store "main"`},
		{twoStores, file(t, "changed", string(content)), "damaged"},
		{twoStores, file(t, "short", short), "cut short"},
	} {
		h := storehouse{t.TempDir()}
		h.write(t, "server.conf", c.config)
		h.store(t, "restore", "--from", c.backup).expect(t, fails, c.want)
		if names := h.entries(t); names != "server.conf" {
			t.Errorf("%s: the folder has %s", c.want, names)
		}
	}
}

func TestRestoreOfAServerReplacesMovedAndRecreatedStreamsOnRequest(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.moveStream("SECOND", "lite", "main")
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OLD"})
	s.check(err)
	s.create("LATER")
	_, err = s.js.CreateOrUpdateConsumer(t.Context(), "SECOND", jetstream.ConsumerConfig{Durable: "newer"})
	s.check(err)
	s.Stop()
	s.store(t, "restore", "--from", "all").expect(t, fails, "use --replace")
	s.store(t, "inspect", "--store", "lite").expect(t, succeeds, "logs: 0")
	s.store(t, "restore", "--from", "all", "--replace").expect(t, succeeds, "deleted 2 streams", `consumer "newer"`)
	s.store(t, "restore", "--from", "all", "--replace", "--store", "lite").expect(t, succeeds, "restored 3 logs")
	s.start(twoStores)
	s.expect("OLD", "SECOND", "LATER")
}

func TestRestoreOfOneStoreReplacesMovedAndRecreatedStreamsOnRequest(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.moveStream("SECOND", "lite", "main")
	second, err := s.js.Stream(t.Context(), "SECOND")
	s.check(err)
	s.check(second.Purge(t.Context()))
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OLD"})
	s.check(err)
	s.create("LATER")
	s.moveStream("OLD", "main", "lite")
	s.Stop()
	s.store(t, "restore", "--from", "all", "--store", "lite").expect(t, fails, "use --replace")
	s.store(t, "restore", "--from", "all", "--store", "main").expect(t, succeeds, `two streams named "OLD"`)
	for _, name := range []string{"main", "lite"} {
		s.store(t, "restore", "--from", "all", "--store", name, "--replace").expect(t, succeeds, "deleted 1 stream")
	}
	s.start(twoStores)
	s.expect("OLD", "SECOND", "LATER")
}

func TestRestoreIsRefusedWhileAnotherStreamHasItsSubjects(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.check(s.js.DeleteStream(t.Context(), "SECOND"))
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "HEIR", Subjects: []string{"SECOND"}})
	s.check(err)
	s.Stop()
	const refusal = `SECOND overlap with "SECOND" of the existing stream`
	s.store(t, "restore", "--from", "all", "--replace").expect(t, fails, refusal, "HEIR")
	s.store(t, "restore", "--from", "all", "--store", "lite").expect(t, fails, refusal, "HEIR")
	s.start(twoStores)
	s.check(s.js.DeleteStream(t.Context(), "HEIR"))
	s.Stop()
	s.store(t, "restore", "--from", "all", "--store", "lite").expect(t, succeeds)
	s.start(twoStores)
	s.expect("OLD", "SECOND")
}

func TestLostStreamIsRestoredWithoutTheCheckpointsThatItHasGotSince(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	for range 20_000 {
		_, err := s.js.PublishAsync("OLD", nil, jetstream.WithStallWait(server.Patience))
		s.check(err)
	}
	<-s.js.PublishAsyncComplete()
	s.Stop()
	s.store(t, "inspect").expect(t, succeeds, "OLD checkpoints")
	s.check(os.RemoveAll(s.path("main")))
	s.store(t, "restore", "--from", "all", "--store", "main").expect(t, succeeds)
	s.start(twoStores)
	s.expect("OLD", "SECOND")
}

func TestInterruptedRestoreOfAServerBlocksItsStartAndResumes(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.Stop()
	backup := s.path("all")
	s.dir = t.TempDir()
	s.write(t, "server.conf", twoStores)
	// The report on the first store ends the command, with SIGPIPE.
	reader, writer, err := os.Pipe()
	s.check(err)
	defer writer.Close()
	s.check(reader.Close())
	restore := exec.Command(server.Binary(t), "store", "restore", "-c", "server.conf", "--from", backup)
	restore.Dir, restore.Stdout = s.dir, writer
	if restore.Run() == nil {
		t.Fatal("the restore was not interrupted")
	}
	if code := server.Launch(t, server.Options{Config: twoStores, Dir: s.dir}).Wait(); code != fails {
		t.Errorf("the server ends with %d", code)
	}
	s.store(t, "verify").expect(t, fails, "run it again")
	s.store(t, "restore", "--from", backup).expect(t, succeeds)
	s.start(twoStores)
	s.expect("OLD", "SECOND")
}

func TestMovingStreamIsInABackupOnce(t *testing.T) {
	t.Parallel()
	s := newSwap(t, twoStores)
	o := startOrders(t, s.js, map[string]int{"main": 1})
	ctx, cancel := context.WithCancel(t.Context())
	var mover sync.WaitGroup
	defer mover.Wait()
	defer cancel()
	mover.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			metadata := map[string]string{"trellis.store": []string{"lite", "main"}[i/20%2]}
			_, _ = s.js.UpdateStream(ctx, jetstream.StreamConfig{Name: "main", Metadata: metadata})
		}
	})
	backups := make(map[string]uint64)
	for len(backups) < testsize.Pick(5, 40) && !t.Failed() {
		acked, name := o.acked.Load(), s.path(fmt.Sprint(len(backups)))
		if r := s.store(t, "backup", "--all", "--out", name); r.code != succeeds {
			r.expect(t, fails, "moving between stores")
			continue
		}
		backups[name] = acked
	}
	cancel()
	o.stop()
	for name, acked := range backups {
		options := restoreAnew(t, twoStores, "", name)
		if r := (storehouse{options.Dir}).store(t, "inspect"); strings.Count(r.stdout, "$G/main messages") != 1 {
			t.Errorf("not one copy:\n%s", r.stdout)
		}
		restored := server.Start(t, options)
		o.expect(t, jetStreamOf(t, restored), acked)
		restored.Kill()
	}
}

// testdata/server1.backup was written by backedUpSwap, in format 1.
func TestServerBackupOfFormat1IsRestored(t *testing.T) {
	t.Parallel()
	backup, err := filepath.Abs("testdata/server1.backup")
	must(t, err)
	s := &swap{storehouse: storehouse{restoreAnew(t, twoStores, "", backup).Dir}, t: t}
	s.start(twoStores)
	s.expect("OLD", "SECOND")
}

func TestRestoreReportsLostLogsThatAreNewerThanTheBackup(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.create("LATER")
	s.Stop()
	s.check(os.RemoveAll(s.path("main")))
	s.store(t, "restore", "--from", "all", "--replace").expect(t, fails, `store "main" still lacks 3 logs`)
}

func TestRestoreWithReplaceDeletesConsumersThatAreNewerThanTheBackup(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	for _, flags := range [][]string{nil, {"--store", "main"}} {
		for _, stream := range []string{"OLD", "SECOND"} {
			_, err := s.js.CreateOrUpdateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "newer"})
			s.check(err)
		}
		s.Stop()
		s.store(t, "restore", append([]string{"--from", "all", "--replace"}, flags...)...).
			expect(t, succeeds, `deleted consumer "newer" of stream`)
		s.start(twoStores)
		for stream, isRestored := range map[string]bool{"OLD": true, "SECOND": flags == nil} {
			_, err := s.js.Consumer(t.Context(), stream, "newer")
			if errors.Is(err, jetstream.ErrConsumerNotFound) != isRestored {
				t.Errorf("with %q, the newer consumer of %s gives %v", flags, stream, err)
			}
		}
	}
	s.expect("OLD", "SECOND")
}
