//go:build integration && unix

package commands

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const (
	plainJetStream = "jetstream { store_dir: data }\n"
	liteBlock      = "storage { lite { driver: sqlite, file: lite.db } }\n"
	swapMessages   = 3
)

// swap is a server's working directory, in which it is started with changing configurations.
type swap struct {
	storehouse
	*server.Server
	t    *testing.T
	js   jetstream.JetStream
	args []string
}

// newSwap starts a server and creates the stream OLD.
func newSwap(t *testing.T, config string, args ...string) *swap {
	t.Helper()
	s := &swap{dir: t.TempDir(), t: t, args: args}
	s.start(config)
	s.create("OLD")
	return s
}

func (s *swap) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *swap) start(config string) {
	s.t.Helper()
	env := []string{"TMPDIR=" + s.dir}
	s.Server = server.Start(s.t, server.Options{Config: config, Dir: s.dir, Args: s.args, Env: env})
	var err error
	s.js, err = jetstream.New(natsgo.Connect(s.t, s.URL(""), nats.NoReconnect()),
		jetstream.WithDefaultTimeout(server.Patience))
	s.check(err)
}

// fill makes a stream with messages.
func (s *swap) fill(name string) jetstream.Stream {
	s.t.Helper()
	ctx := s.t.Context()
	stream, err := s.js.CreateStream(ctx, jetstream.StreamConfig{Name: name})
	s.check(err)
	for i := range swapMessages {
		_, err := s.js.Publish(ctx, name, fmt.Append(nil, "confidential ", i+1))
		s.check(err)
	}
	return stream
}

// create makes a stream with messages and a consumer that has acknowledged the first.
func (s *swap) create(name string) {
	s.t.Helper()
	ctx := s.t.Context()
	consumer, err := s.fill(name).CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker"})
	s.check(err)
	m, err := consumer.Next()
	s.check(err)
	s.check(m.DoubleAck(ctx))
}

// expect requires that exactly these streams exist, with what create has put into them, and that they take writes.
func (s *swap) expect(names ...string) {
	s.t.Helper()
	ctx := s.t.Context()
	for _, name := range names {
		stream, err := s.js.Stream(ctx, name)
		s.check(err)
		m, err := stream.GetMsg(ctx, swapMessages)
		s.check(err)
		consumer, err := stream.Consumer(ctx, "worker")
		s.check(err)
		if floor := consumer.CachedInfo().AckFloor.Stream; string(m.Data) != "confidential 3" || floor != 1 {
			s.t.Errorf("%s: message %q, ack floor %d", name, m.Data, floor)
		}
		_, err = s.js.Publish(ctx, name, nil)
		s.check(err)
	}
	account, err := s.js.AccountInfo(ctx)
	if s.check(err); account.Streams != len(names) {
		s.t.Errorf("%d streams, want %v", account.Streams, names)
	}
}

func (s *swap) migrate(from, to string) result {
	s.t.Helper()
	return s.store(s.t, "migrate", "--from", from, "--to", to)
}

// runLoggedCommand stops the server and types the command that its log names into a shell.
func (s *swap) runLoggedCommand() result {
	s.t.Helper()
	_, arguments, _ := strings.Cut(s.WaitForAt("WRN", "command=trellis ").Text, "command=trellis ")
	s.Stop()
	shell := exec.Command("sh", "-c", `"$0" `+arguments, server.Binary(s.t))
	shell.Dir = s.dir
	out, _ := shell.CombinedOutput()
	return result{stdout: string(out), code: shell.ProcessState.ExitCode()}
}

// expectSettled requires that nothing remains of the implicit store or of a migration.
func (s *swap) expectSettled(dir string) {
	s.t.Helper()
	state := []string{"trellis.catalogue", "trellis.marks", "trellis.lock", "trellis.workdir"}
	entries, err := os.ReadDir(s.path(dir))
	s.check(err)
	for _, entry := range entries {
		if name := entry.Name(); !slices.Contains(state, name) {
			s.t.Errorf("%s remains in the store directory", name)
		}
	}
}

func TestMigrationFromAnotherDirectoryCreatesNoSecondTarget(t *testing.T) {
	t.Parallel()
	plain := fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir())
	s := newSwap(t, plain)
	s.Reload(plain + liteBlock)
	s.Stop()

	elsewhere := exec.Command(server.Binary(t), "store", "migrate", "-c", s.path("server.conf"),
		"--from", "default", "--to", "lite")
	elsewhere.Dir = t.TempDir()
	out, err := elsewhere.CombinedOutput()
	if created, _ := os.ReadDir(elsewhere.Dir); err == nil || len(created) > 0 ||
		!bytes.Contains(out, []byte("run the command in the server's working directory")) {
		t.Fatalf("the command ended with %v, created %v and printed:\n%s", err, created, out)
	}

	s.migrate("default", "lite").expect(t, succeeds, "moved 3 logs")
	s.start(plain + liteBlock)
	s.expect("OLD")
}

func TestImplicitStoreServesUntilMigratedAndTakesStreamsBack(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Reload(plainJetStream + liteBlock)
	s.create("NEW")
	s.expect("OLD", "NEW")
	s.WaitForAt("WRN", "command=trellis store migrate -c server.conf --from default --to lite")
	s.migrate("default", "lite").expect(t, fails, "stop it first", "store move --from default --to lite")
	s.Kill()
	for name, want := range map[string]string{"default": "OLD messages", "lite": "NEW messages"} {
		s.store(t, "inspect", "--store", name).expect(t, succeeds, want, "logs: 3")
	}

	s.start(plainJetStream + liteBlock)
	s.expect("OLD", "NEW")
	s.runLoggedCommand().expect(t, succeeds, "OLD messages", "moved 3 logs")
	s.expectSettled("data")
	s.migrate("default", "lite").expect(t, fails, "nothing to migrate")
	s.start(plainJetStream + liteBlock)
	s.expect("OLD", "NEW")
	if s.Stop(); strings.Contains(s.Stderr(), "[WRN]") || strings.Contains(s.Stderr(), "store=default") {
		t.Errorf("after the migration:\n%s", s.Stderr())
	}

	s.start(plainJetStream)
	s.WaitForAt("WRN", "trellis store migrate -c server.conf --from lite --to default")
	s.create("THIRD")
	s.Stop()
	s.write(t, "server.conf", plainJetStream+liteBlock)
	s.migrate("lite", "default").expect(t, succeeds, "moved 6 logs")
	s.migrate("lite", "default").expect(t, fails, `store "lite" is empty`)
	s.start(plainJetStream + liteBlock)
	s.Reload(plainJetStream)
	s.create("FOURTH")
	s.expect("OLD", "NEW", "THIRD", "FOURTH")
}

func TestImplicitStoreClosesAfterItsStreamsHaveMovedLive(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Reload(plainJetStream + liteBlock)
	moved := jetstream.StreamConfig{Name: "OLD", Metadata: map[string]string{"trellis.store": "lite"}}
	_, err := s.js.UpdateStream(t.Context(), moved)
	s.check(err)
	s.WaitFor("Stream was moved to another store")
	s.Reload(plainJetStream + liteBlock)
	s.WaitFor("Storage closed store=default")
	s.expect("OLD")
}

func TestEncryptedImplicitStore(t *testing.T) {
	t.Parallel()
	const keyed = "jetstream { store_dir: data, key: the-key }\n"
	const sealedBlock = "storage { lite { driver: sqlite, file: lite.db, seal { key: another-key } } }\n"
	for name, c := range map[string]struct{ before, after string }{
		"same key":        {keyed, keyed + liteBlock},
		"another key":     {keyed, keyed + sealedBlock},
		"first encrypted": {plainJetStream, plainJetStream + sealedBlock},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSwap(t, c.before)
			s.Stop()
			if c.before == keyed {
				s.write(t, "server.conf", plainJetStream+sealedBlock)
				s.migrate("default", "lite").expect(t, fails, "no key is configured")
			}
			s.start(c.after)
			s.expect("OLD")
			s.runLoggedCommand().expect(t, succeeds, "moved 3 logs")
			s.expectSettled("data")
			s.start(c.after)
			s.expect("OLD")
			s.Stop()
			for _, name := range []string{"lite.db", "data/trellis.catalogue", "data/trellis.marks"} {
				content, err := os.ReadFile(s.path(name))
				s.check(err)
				if bytes.Contains(content, []byte("confidential")) || bytes.Contains(content, []byte("/OLD ")) {
					t.Errorf("%s shows the stream", name)
				}
			}
		})
	}
}

func TestLoggedMigrationRepeatsTheStoreDirFlag(t *testing.T) {
	t.Parallel()
	s := newSwap(t, "# no storage\n", "-js", "-sd", "it's data")
	s.Reload(liteBlock)
	s.runLoggedCommand().expect(t, succeeds, "moved 3 logs")
	s.migrate("default", "lite").expect(t, fails, "give --store_dir")
	s.expectSettled("it's data")
}

func TestImplicitStoreIsFoundWithoutTheCatalogue(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Stop()
	s.check(os.Remove(s.path("data/trellis.catalogue")))
	s.start(plainJetStream + liteBlock)
	s.expect("OLD")
}

func TestStoreInTheStoreDirTakesOverTheImplicitOne(t *testing.T) {
	t.Parallel()
	const config = plainJetStream + `storage { main { driver: file, dir: "./data/" } }`
	s := newSwap(t, plainJetStream)
	if line := s.Reload(config); !strings.Contains(line.Text, "restart the server") {
		t.Errorf("reload: %s", line.Text)
	}
	s.Stop()
	s.migrate("default", "main").expect(t, fails, `is configured as "main"`)
	s.start(config)
	s.expect("OLD")
	s.Stop()
	s.check(os.Remove(s.path("data/trellis.catalogue")))
	s.start(plainJetStream)
	s.expect("OLD")
}

func TestImplicitStoreInTheTemporaryDirectoryNeedsAStoreDir(t *testing.T) {
	t.Parallel()
	s := &swap{dir: t.TempDir(), t: t}
	s.start("jetstream {}\n")
	s.create("OLD")
	s.Reload("jetstream {}\n" + liteBlock)
	s.WaitFor("only if store_dir names their directory")
	s.expect("OLD")
	s.Stop()
	s.start("jetstream { store_dir: nats/jetstream }\n" + liteBlock)
	s.expect("OLD")
}

func TestDefaultNamesOnlyTheImplicitStore(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	line := s.Reload(plainJetStream + "storage { default { driver: sqlite, file: lite.db } }")
	if !strings.Contains(line.Text, `a store cannot be named "default"`) {
		t.Errorf("reload: %s", line.Text)
	}
	s.Reload(plainJetStream + "storage { default: default, lite { driver: sqlite, file: lite.db } }")
	s.create("NEW")
	s.Stop()
	s.store(t, "inspect", "--store", "default").expect(t, succeeds, "OLD messages", "NEW messages", "serves default")
}

func TestMigratingAnEmptyStoreFails(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.createStores(t)
	h.store(t, "migrate", "--from", "main", "--to", "archive").expect(t, fails, `store "main" is empty`)
}

func TestKilledMoveIsUndoneAtTheStartOrResumed(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.create("DELETED")
	s.Stop()
	s.write(t, "many.jsonl", manyLines(20000))
	s.store(t, "import", "--from", "many.jsonl").expect(t, succeeds)
	s.write(t, "server.conf", plainJetStream+liteBlock)
	kill := func() {
		args := []string{"store", "migrate", "-c", "server.conf", "--from", "default", "--to", "lite"}
		term := command{args: args, dir: s.dir}.openWith(t, withOutputStopped)
		record := s.path("data/trellis.migration")
		poll.Until(t, func() error {
			_, err := os.Stat(record)
			return err
		})
		s.check(unix.Mkfifo(record+".new", 0o600)) // the command blocks here if it comes to record the end of the copy
		term.enter(startOutput)
		term.waitFor(0, `\d+ of \d+ records`)
		term.kill()
		s.check(os.Remove(record + ".new"))
		s.store(t, "backup", "--out", "x").expect(t, fails, "a migration was interrupted", "--from default --to lite")
	}
	kill()
	s.start(plainJetStream + liteBlock)
	s.WaitFor("Undoing an interrupted migration")
	s.check(s.js.DeleteStream(t.Context(), "DELETED"))
	s.expect("OLD")
	s.Stop()
	s.store(t, "verify", "--store", "lite").expect(t, succeeds, "0 logs", "0 documents")

	kill()
	s.migrate("default", "lite").expect(t, succeeds, "20000 records", "moved 4 logs")
	s.expectSettled("data")
	s.start(plainJetStream + liteBlock)
	s.expect("OLD")
}

// The phases after the copy are too short to hit with a signal, so this test puts their files together.
func TestMoveInterruptedAfterTheCopyIsFinished(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Stop()
	s.write(t, "server.conf", plainJetStream+liteBlock)
	before := filepath.Join(t.TempDir(), "data")
	s.check(os.CopyFS(before, os.DirFS(s.path("data"))))
	s.migrate("default", "lite").expect(t, succeeds)
	record := func(phase string) {
		s.write(t, "data/trellis.migration", `{"from":"default","to":"lite","phase":"`+phase+`"}`)
	}

	s.check(os.CopyFS(s.path("data/segments"), os.DirFS(filepath.Join(before, "segments"))))
	record("switched")
	s.write(t, "server.conf", plainJetStream+strings.Replace(liteBlock, "lite.db", "unmounted.db", 1))
	s.migrate("default", "lite").expect(t, fails, "keeps its data until the copy is found")
	s.write(t, "server.conf", plainJetStream+liteBlock)
	s.migrate("default", "lite").expect(t, succeeds, "finished the interrupted migration")
	s.expectSettled("data")

	s.check(os.RemoveAll(s.path("data")))
	s.check(os.Rename(before, s.path("data")))
	record("copied")
	s.write(t, "server.conf", plainJetStream+strings.Replace(liteBlock, "lite.db", "other.db", 1))
	s.migrate("default", "lite").expect(t, fails, "has lost the copy")
	s.start(plainJetStream + liteBlock)
	s.WaitFor("Finishing an interrupted migration")
	s.expect("OLD")
	s.expectSettled("data")
}

func TestFailedMoveLeavesTheTargetAsItWas(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Reload(plainJetStream + liteBlock)
	s.create("NEW")
	s.Stop()
	db, err := sql.Open("sqlite", s.path("lite.db"))
	s.check(err)
	defer db.Close()
	_, err = db.Exec("CREATE TRIGGER cut BEFORE INSERT ON documents BEGIN SELECT RAISE(FAIL, 'no room'); END")
	s.check(err)
	s.migrate("default", "lite").expect(t, fails, "no room")
	_, err = db.Exec("DROP TRIGGER cut")
	s.check(errors.Join(err, db.Close()))
	s.start(plainJetStream + liteBlock)
	s.expect("OLD", "NEW")
	s.Stop()
	s.store(t, "verify", "--store", "lite").expect(t, succeeds, "3 logs")
}
