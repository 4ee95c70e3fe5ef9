//go:build integration

package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// singleServer has the stream S with one message, in the store main.
type singleServer struct {
	*server.Server
	t       *testing.T
	options server.Options
	js      nats.JetStreamContext
}

const fileStore = `driver: file, dir: main, journal_size: 1MB`

func startSingleServer(t *testing.T, store string) *singleServer {
	t.Helper()
	s := &singleServer{t: t, options: server.Options{
		Dir: t.TempDir(), Config: `admin_socket: admin, http: "127.0.0.1:-1", jetstream { store_dir: data }
			storage { main { ` + store + ` } }`,
	}}
	js := s.start()
	s.check(os.WriteFile(s.Path("own.conf"), []byte(s.options.Config), 0o600))
	succeeded(js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
	succeeded(js.Publish("S", bytes.Repeat([]byte("precious"), 1000)))(t)
	return s
}

func (s *singleServer) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *singleServer) start() nats.JetStreamContext {
	s.Server = server.Start(s.t, s.options)
	s.js = succeeded(natsgo.Connect(s.t, s.URL(""), nats.NoReconnect()).JetStream(nats.MaxWait(server.Patience)))(s.t)
	return s.js
}

func (s *singleServer) run(args ...string) result {
	return command{dir: s.options.Dir, args: append(args, "-c", "own.conf")}.run(s.t)
}

// follow runs the command that doctor offers, first without --yes.
func (s *singleServer) follow(loss string) {
	s.t.Helper()
	type finding struct {
		Accept  []string
		Warning bool
	}
	var printed struct{ Findings []finding }
	s.check(json.Unmarshal([]byte(s.run("doctor", "--json").expect(s.t, fails).stdout), &printed))
	printed.Findings = slices.DeleteFunc(printed.Findings, func(f finding) bool { return f.Warning })
	if len(printed.Findings) != 1 || printed.Findings[0].Accept == nil {
		s.t.Fatalf("doctor says: %s", s.run("doctor").stdout)
	}
	accept := command{dir: s.options.Dir, args: printed.Findings[0].Accept[1:]}
	accept.run(s.t).expect(s.t, fails, "would give up", loss, "use --yes")
	accept.args = append(accept.args, "--yes")
	accept.run(s.t).expect(s.t, succeeds, "has given up", loss)
}

func (s *singleServer) removeSegment() {
	for _, path := range succeeded(filepath.Glob(s.Path("main/segments/*")))(s.t) {
		if bytes.Contains(succeeded(os.ReadFile(path))(s.t), []byte("precious")) {
			s.check(os.Remove(path))
		}
	}
}

func (s *singleServer) overwrite(names ...string) {
	for _, name := range names {
		data := succeeded(os.ReadFile(s.Path(name)))(s.t)
		copy(data[50:], bytes.Repeat([]byte("damage"), 20))
		s.check(os.WriteFile(s.Path(name), data, 0o600))
	}
}

func TestDoctorExplainsAndEndsTheWaitOfARunningServer(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.run("doctor", "--all").expect(t, succeeds, "$G/S", "All is well on 1 server")
	s.run("doctor", "--accept-loss", "$G/S", "--yes").expect(t, fails, "a good copy")
	s.run("doctor", "--accept-loss", "$G/T", "--accept-loss", "$G/S", "--yes").expect(t, misused, "accept-loss")
	s.run("doctor", "--yes").expect(t, misused, "--accept-loss NAME")
	s.Stop()
	s.removeSegment()
	js := s.start()
	s.WaitFor("trellis doctor --accept-loss '$G/S'")
	s.run("doctor").expect(t, fails, "Bring the missing files", "trellis doctor --accept-loss '$G/S' -c own.conf")
	s.follow("messages 1 to 1")
	s.WaitFor("Stream has resumed")
	succeeded(js.Publish("S", nil))(t)
	s.run("doctor").expect(t, succeeds, "were declared lost")
}

func TestDoctorMakesAStoppedServerStartAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		store, loss string
		harm        func(*singleServer)
	}{
		"missing volume":  {fileStore, "$G/S", func(s *singleServer) { s.check(os.RemoveAll(s.Path("main"))) }},
		"missing segment": {fileStore, "1 to 1 of $G/S", (*singleServer).removeSegment},
		"damaged checkpoints": {fileStore, "$G/S", func(s *singleServer) {
			s.overwrite("main/checkpoint.1", "main/checkpoint.2")
		}},
		"damaged SQLite file": {`driver: sqlite, file: main.db`, "$G/S", func(s *singleServer) {
			s.overwrite("main.db")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleServer(t, c.store)
			s.Stop()
			c.harm(s)
			s.follow(c.loss)
			js := s.start()
			succeeded(js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
			succeeded(js.Publish("S", nil))(t)
			s.run("doctor").expect(t, succeeds)
		})
	}
}

func TestDoctorGivesUpAFileThatIsMissingAfterACrash(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	succeeded(s.start().Publish("S", bytes.Repeat([]byte("precious"), 100_000)))(t)
	s.Kill()
	s.removeSegment()
	s.follow("the writes in")
	s.follow("$G/S")
	succeeded(s.start().Publish("S", nil))(t)
}

func TestDoctorAcceptsABucketThatLacksTheObjects(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, `driver: tiered, keep_local: 1KB, object_size: 1KB, local { `+fileStore+` }
		objects { driver: dir, dir: bucket }`)
	poll.Until(t, func() error {
		var storez struct{ Stores []monitor.Store }
		web.Of(s.Server, t).Read("/storez", &storez)
		if storez.Stores[0].Objects.Records == 0 {
			succeeded(s.js.Publish("S", make([]byte, 2000)))(t)
			return errors.New("nothing is uploaded")
		}
		return nil
	})
	s.Stop()
	s.check(errors.Join(os.RemoveAll(s.Path("bucket")), os.Mkdir(s.Path("bucket"), 0o700)))
	s.follow("the objects")
	s.follow("of $G/S")
	succeeded(s.start().Publish("S", nil))(t)
}

func TestDoctorLeavesADamagedCatalogueForTheServerToFind(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	s.overwrite("data/trellis.catalogue")
	before := succeeded(os.ReadFile(s.Path("data/trellis.catalogue")))(t)
	s.run("doctor").expect(t, succeeds, "its stores are intact")
	if !bytes.Equal(before, succeeded(os.ReadFile(s.Path("data/trellis.catalogue")))(t)) {
		t.Error("the catalogue has changed")
	}
}

func TestPutBackTakesOnlyAnIntactCopyForADamagedStore(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	s.check(os.CopyFS(s.Path("good"), os.DirFS(s.Path("main"))))
	s.run("store", "put-back", "--from", "good").expect(t, fails, "nothing to put back")
	s.overwrite("main/checkpoint.1", "main/checkpoint.2")
	s.run("store", "put-back", "--from", "data").expect(t, fails, "none of the store's files")
	s.run("store", "put-back", "--from", "main").expect(t, fails, "stays as it was")
	s.run("doctor").expect(t, fails, "trellis store put-back -c own.conf --store main --from DIRECTORY")
	s.run("store", "put-back", "--from", "good").expect(t, succeeds)
	succeeded(s.start().GetMsg("S", 1))(t)
}

func TestPutBackTakesTheRightCopyAfterRefusingAnOldOne(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	s.check(os.CopyFS(s.Path("old"), os.DirFS(s.Path("main"))))
	succeeded(s.start().Publish("S", nil))(t)
	s.Stop()
	s.check(os.CopyFS(s.Path("good"), os.DirFS(s.Path("main"))))
	s.overwrite("main/checkpoint.1", "main/checkpoint.2")
	s.run("store", "put-back", "--from", "old").expect(t, fails, "lacks 2 to 2", "--yes")
	s.run("store", "put-back", "--from", "good").expect(t, succeeds)
	succeeded(s.start().GetMsg("S", 2))(t)
}

func TestRestoreIntoAStoreThatWasGivenUpReusesNoSequence(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.run("store", "backup", "--out", "backup").expect(t, succeeds)
	succeeded(s.js.Publish("S", nil))(t)
	s.Stop()
	s.overwrite("main/checkpoint.1", "main/checkpoint.2")
	s.follow("$G/S")
	s.run("store", "restore", "--from", "backup").expect(t, succeeds, "lacks 2 to 2")
	if ack := succeeded(s.start().Publish("S", nil))(t); ack.Sequence != 3 {
		t.Errorf("the next sequence is %d, want 3", ack.Sequence)
	}
	s.WaitFor("Messages are lost")
}

func TestDoctorLeavesTheFilesOfAStoppedServerUnchanged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		store  string
		killed bool
	}{
		"file": {fileStore, false}, "file after a crash": {fileStore, true},
		"SQLite": {`driver: sqlite, file: main.db`, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleServer(t, c.store)
			if c.killed {
				for _, size := range []int{100, 8000, 600_000} {
					for range 20 {
						succeeded(s.js.Publish("S", make([]byte, size)))(t)
					}
				}
				succeeded(s.js.Publish("S", nil))(t)
				s.Kill()
			} else {
				s.Stop()
			}
			before := s.files()
			s.run("doctor").expect(t, succeeds, "its stores are intact")
			if !maps.Equal(before, s.files()) {
				t.Error("doctor has changed the files")
			}
		})
	}
}

func TestDoctorReportsAnEmptyMountPointAndWritesNothingThere(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, `driver: file, dir: data/main`)
	s.Stop()
	s.check(os.RemoveAll(s.Path("data")))
	s.check(os.MkdirAll(s.Path("data/lost+found"), 0o750))
	before := s.files()
	s.run("doctor").expect(t, fails, "is empty", "Mount its volume")
	if !maps.Equal(before, s.files()) {
		t.Error("doctor has changed the files")
	}
}

func TestDoctorPassesAStoreThatDoesNotExistYet(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	const added = "storage { default: main, added { driver: file, dir: added }\n"
	config := strings.Replace(s.options.Config, "storage {", added, 1)
	s.check(os.WriteFile(s.Path("own.conf"), []byte(config), 0o600))
	s.run("doctor").expect(t, succeeds, "does not exist yet")
}

// files returns the contents of all files of the server.
func (s *singleServer) files() map[string]string {
	contents := make(map[string]string)
	s.check(filepath.WalkDir(s.options.Dir, func(path string, entry os.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			contents[path] = string(succeeded(os.ReadFile(path))(s.t))
		}
		return err
	}))
	return contents
}

func TestDoctorOffersACommandForTheServerThatItAsked(t *testing.T) {
	t.Parallel()
	s := startSingleServer(t, fileStore)
	s.Stop()
	s.removeSegment()
	s.options.Config += "\naccounts { $SYS { users: [{user: sys, password: secret}] } }"
	s.Server = server.Start(t, s.options)
	s.WaitFor("trellis doctor --accept-loss '$G/S'")
	doctor := command{dir: s.options.Dir, args: []string{"doctor", "--socket", "admin"}}
	doctor.run(t).expect(t, fails, "--accept-loss '$G/S' --socket admin\n")
	doctor.args = []string{"doctor", "--server", s.URL("sys:secret")}
	doctor.run(t).expect(t, fails, "--accept-loss '$G/S' --server "+s.URL("")+"\n")
}
