package differential

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// site is a working directory whose configuration either program can run.
type site struct {
	*testing.T
	dir, config string
}

// newSite returns a site whose jetstream block has further settings.
func newSite(t *testing.T, settings string) *site {
	s := &site{T: t, dir: t.TempDir()}
	s.configure(settings)
	return s
}

func (s *site) configure(settings string) {
	s.config = fmt.Sprintf("jetstream { store_dir: data, %s }\n%s\n", settings, changeoverAccounts)
}

func (s *site) options(program string, env ...string) server.Options {
	return server.Options{Program: program, Config: s.config, Dir: s.dir, Env: env}
}

func (s *site) reference() *server.Server {
	s.Helper()
	return server.Start(s.T, s.options(referenceBinary))
}

func (s *site) trellis(env ...string) *server.Server {
	s.Helper()
	return server.Start(s.T, s.options(server.Binary(s.T), env...))
}

// refusal starts Trellis, and returns its log after it has failed with the given texts.
func (s *site) refusal(texts ...string) string {
	s.Helper()
	run := server.Launch(s.T, s.options(server.Binary(s.T)))
	code := run.Wait()
	for _, text := range texts {
		if code != 1 || !strings.Contains(run.Stderr(), text) {
			s.Fatalf("exit code %d, want 1 and %q in:\n%s", code, text, run.Stderr())
		}
	}
	return run.Stderr()
}

// offered returns the setting with which a log offers a decision.
func offered(t *testing.T, log, decision string) string {
	t.Helper()
	setting := regexp.MustCompile(`TRELLIS_IMPORT=[a-z0-9,-]*` + decision + `-[0-9a-f]{8}`).FindString(log)
	if setting == "" {
		t.Fatalf("no offer to %s in:\n%s", decision, log)
	}
	return setting
}

func (s *site) path(parts ...string) string {
	return filepath.Join(append([]string{s.dir, "data"}, parts...)...)
}

// clone copies the site as it is now.
func (s *site) clone(t *testing.T) *site {
	t.Helper()
	clone := &site{t, t.TempDir(), s.config}
	if err := os.CopyFS(clone.path(), os.DirFS(s.path())); err != nil {
		t.Fatal(err)
	}
	return clone
}

// edit replaces the content of a file of SHOP's streams.
func (s *site) edit(name string, change func([]byte) []byte) {
	s.Helper()
	path := s.path("jetstream/SHOP/streams", name)
	content, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, change(content), 0o600)
	}
	if err != nil {
		s.Fatal(err)
	}
}

// requireChangeover starts Trellis on the site, and compares it with a nats-server that runs on a copy.
func (s *site) requireChangeover(storage string) {
	before, twin := hashFiles(s.T, s.path("jetstream")), s.clone(s.T).reference()
	want := takeInventory(s.T, twin)
	if want["shop ORDERS state.messages"] != "29" || want["bank key4"] != "value19 at 20" {
		s.Fatalf("nats-server has not recovered the test data: %v", want)
	}
	original := s.config
	s.config += storage
	imported := s.trellis()
	imported.WaitFor("Imported and verified")
	want.require(s.T, takeInventory(s.T, imported))
	imported.Kill()
	restarted := s.trellis()
	restarted.WaitFor("needed only to go back")
	want.require(s.T, takeInventory(s.T, restarted))
	continueWork(s.T, twin, 15).require(s.T, continueWork(s.T, restarted, 15))
	restarted.Stop()

	before.require(s.T, hashFiles(s.T, s.path("jetstream")))
	s.config = original
	want.require(s.T, takeInventory(s.T, s.reference()))
}

func TestChangeoverFindsEverything(t *testing.T) {
	t.Parallel()
	const sqlite = "storage { db { driver: sqlite, file: streams.db } }"
	for name, c := range map[string]struct {
		settings, storage string
		killed            bool
	}{
		"stopped":             {},
		"killed":              {killed: true},
		"ChaCha into SQLite":  {settings: "key: secret", storage: sqlite},
		"AES killed and kept": {settings: "key: secret, cipher: aes", killed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, c.settings)
			old := s.reference()
			if fillServer(t, old, 15); c.killed {
				s.awaitConsumerFiles(old)
				old.Kill()
			} else {
				old.Stop()
			}
			s.requireChangeover(c.storage)
			if c.settings != "" {
				s.requireNoPlaintext("after the consumers")
			}
		})
	}
}

// awaitConsumerFiles waits until nats-server has written the state of its consumers, which it does in the background.
// Otherwise the two programs may rightly differ in how they treat a message that was both removed and pending.
func (s *site) awaitConsumerFiles(old *server.Server) {
	want := takeInventory(s.T, old)
	eventually(s.T, func() error {
		copied := &site{s.T, s.TempDir(), s.config}
		if err := os.CopyFS(copied.path(), os.DirFS(s.path())); err != nil {
			return err // a temporary file was renamed
		}
		twin := copied.reference()
		defer twin.Kill()
		for key, got := range takeInventory(s.T, twin) {
			if strings.Contains(key, "consumer") && strings.HasSuffix(key, "num_ack_pending") && got != want[key] {
				return fmt.Errorf("%s is %s on disk and %s in memory", key, got, want[key])
			}
		}
		return nil
	})
}

func (s *site) requireNoPlaintext(text string) {
	err := filepath.WalkDir(s.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			s.Errorf("%s has a message in plain text", path)
		}
		return err
	})
	if err != nil {
		s.Fatal(err)
	}
}

// smallSite returns a stopped nats-server's site with ten messages in SHOP's stream LOG, and a consumer.
func smallSite(t *testing.T, settings string) *site {
	s := newSite(t, settings)
	old := s.reference()
	shop := tenantOf(t, old, "shop")
	shop.stream("LOG", "")
	shop.publish("log", 10)
	shop.consumer("LOG", "reader", "")
	shop.fetch("LOG", "reader", ack, leave)
	old.Stop()
	return s
}

func (a tenant) requireState(stream string, messages, last uint64) {
	a.Helper()
	state := field(a.api("STREAM.INFO."+stream, ""), "state")
	if number(state, "messages") != messages || number(state, "last_seq") != last {
		a.Fatalf("stream %s has %s, want %d messages up to %d", stream, encode(state), messages, last)
	}
}

func TestChangeoverRecoversAsNATSServerAfterACrash(t *testing.T) {
	t.Parallel()
	crashed := smallSite(t, "")
	old := crashed.reference() // what it writes now is not in index.db
	shop := tenantOf(t, old, "shop")
	shop.api("STREAM.MSG.DELETE.LOG", `{"seq":5,"no_erase":true}`)
	shop.publish("log.more", 3)
	old.Kill()
	for name, c := range map[string]struct {
		change func([]byte) []byte
		last   uint64
	}{
		"stale index":   {func(b []byte) []byte { return b }, 13},
		"torn record":   {func(b []byte) []byte { return b[:len(b)-9] }, 12},
		"torn length":   {func(b []byte) []byte { return append(b, 90, 0) }, 13},
		"zeros at tail": {func(b []byte) []byte { return append(b, make([]byte, 500)...) }, 13},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := crashed.clone(t)
			s.edit("LOG/msgs/1.blk", c.change)
			want, imported := takeInventory(t, s.clone(t).reference()), s.trellis()
			want.require(t, takeInventory(t, imported))
			tenantOf(t, imported, "shop").requireState("LOG", c.last-1, c.last)
		})
	}
}

func TestChangeoverReportsDamageAndSalvagesTheRest(t *testing.T) {
	t.Parallel()
	intact := smallSite(t, "")
	flip := func(b []byte) []byte { return bytes.Replace(b, []byte("log 1 "), []byte("lug 1 "), 1) }
	for name, c := range map[string]struct {
		file     string
		change   func([]byte) []byte
		place    string
		messages uint64
	}{
		"changed message": {"msgs/1.blk", flip, "1.blk, offset 99: the record's checksum", 9},
		"changed length":  {"msgs/1.blk", func(b []byte) []byte { b[101] = 9; return b }, "1.blk, offset 99", 9},
		"lost tail":       {"msgs/1.blk", func(b []byte) []byte { return b[:99] }, "1.blk, offset 99", 1},
		"consumer state":  {"obs/reader/o.dat", func(b []byte) []byte { return b[:4] }, "o.dat, offset 4", 10},
		"configuration": {
			"meta.inf", func(b []byte) []byte { return bytes.Replace(b, []byte("log."), []byte("lug."), 1) },
			"meta.inf, offset 0", 10,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := intact.clone(t)
			s.edit("LOG/"+c.file, c.change)
			log := s.refusal(c.place)
			tenantOf(t, s.trellis(offered(t, log, "salvage")), "shop").requireState("LOG", c.messages, 10)
		})
	}
}

func TestChangeoverNeedsTheKey(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "key: old, cipher: aes")
	before := hashFiles(t, s.path())
	s.configure("")
	s.refusal("meta.key: it is encrypted, and the jetstream block has no key")
	s.configure("key: new")
	s.refusal("neither key nor prev_key")
	before.require(t, hashFiles(t, s.path()))

	s.configure("key: new, prev_key: old")
	s.trellis().Stop()
	s.configure("key: new") // the old files are not read again
	tenantOf(t, s.trellis(), "shop").requireState("LOG", 10, 10)
}

func TestChangeoverIsAnnouncedByTheConfigurationTest(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	before, o := hashFiles(t, s.path()), s.options(server.Binary(t))
	o.Args = []string{"-t"}
	if run := server.Launch(t, o); run.Wait() != 0 || !strings.Contains(run.Stderr(), "Importing 1 stream (") ||
		!strings.Contains(run.Stderr(), "Memory streams and mem_storage consumers") {
		t.Errorf("-t printed:\n%s", run.Stderr())
	}
	before.require(t, hashFiles(t, s.path()))
}

func TestChangeoverHappensOnce(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	first := s.trellis()
	tenantOf(t, first, "shop").api("STREAM.DELETE.LOG", "")
	first.Kill()
	moved := s.clone(t) // which changes the times of all files
	if names := list(tenantOf(t, moved.trellis(), "shop").api("STREAM.NAMES", ""), "streams"); len(names) > 0 {
		t.Errorf("the deleted stream is back: %v", names)
	}
}

func TestChangeoverAsksAfterNATSServerHasRunAgain(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	first := s.trellis()
	shop := tenantOf(t, first, "shop")
	shop.publish("log.trellis", 1)
	shop.stream("OURS", "")
	first.Stop()
	old := s.reference()
	tenantOf(t, old, "shop").publish("log.back", 5)
	old.Stop()
	log := s.refusal(`changed since the import`, `"SHOP/LOG"`)

	kept := s.clone(t)
	kept.trellis(offered(t, log, "keep")).Stop()
	tenantOf(t, kept.trellis(), "shop").requireState("LOG", 11, 11)

	replaced := s.trellis(offered(t, log, "replace"))
	shop = tenantOf(t, replaced, "shop")
	shop.requireState("LOG", 15, 15)
	shop.requireState("OURS", 0, 0)
	shop.publish("log.again", 1)
	replaced.Stop()
	restarted := s.trellis(offered(t, log, "replace")) // a decision counts once
	tenantOf(t, restarted, "shop").requireState("LOG", 16, 16)
	restarted.Stop()

	if err := os.Remove(s.path("trellis.import")); err != nil {
		t.Fatal(err)
	}
	log = s.refusal(`already has a stream "LOG"`)
	tenantOf(t, s.trellis(offered(t, log, "replace")), "shop").requireState("LOG", 15, 15)
}

func TestChangeoverRefusesWhileNATSServerRuns(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	old := s.reference()
	o := s.options(server.Binary(t))
	o.Listen = old.Addr()
	if run := server.Launch(t, o); run.Wait() != 1 || !strings.Contains(run.Stderr(), "nats-server") {
		t.Errorf("on the same port:\n%s", run.Stderr())
	}
	if entries, err := os.ReadDir(s.path()); len(entries) != 1 {
		t.Errorf("the store directory has %v, %v", entries, err)
	}
	if _, err := os.Stat("/proc/self/fd"); err == nil {
		tenantOf(t, old, "shop").publish("log.more", 1)
		s.refusal(fmt.Sprintf("process %d is writing", old.PID()))
	}
}

func TestChangeoverIgnoresLimitsThatTheDataExceeds(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	s.config = strings.Replace(s.config, "SHOP { jetstream: enabled", "SHOP { jetstream { max_file: 100 }", 1)
	shop := tenantOf(t, s.trellis(), "shop")
	shop.requireState("LOG", 10, 10)
	if response := shop.try("log.a", "more"); number(response, "error", "err_code") != 10002 {
		t.Errorf("a publish beyond the limit got %s", encode(response))
	}
}

func TestChangeoverFindsAnAccountWithASlashInItsName(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	s.config = `jetstream { store_dir: data }
		accounts { "org/shop" { jetstream: enabled, users: [{ user: shop, password: p }] } }`
	old := s.reference()
	shop := tenantOf(t, old, "shop")
	shop.stream("LOG", "")
	shop.publish("log", 10)
	old.Stop()
	for range 2 { // the second start finds the import finished
		imported := s.trellis()
		tenantOf(t, imported, "shop").requireState("LOG", 10, 10)
		imported.Stop()
	}
}

func TestAStreamGoesBackToNATSServerByBackup(t *testing.T) {
	t.Parallel()
	cli, err := exec.LookPath("nats")
	if err != nil {
		t.Skip("NOT TESTED: the nats CLI is not installed")
	}
	s := smallSite(t, "")
	run := func(on *server.Server, args ...string) {
		args = append([]string{"--no-context", "-s", on.URL("shop:p"), "stream"}, args...)
		if output, err := server.Command(t, cli, args...).CombinedOutput(); err != nil {
			t.Fatalf("nats %v: %v\n%s", args, err, output)
		}
	}
	imported, backup := s.trellis(), filepath.Join(s.dir, "backup")
	tenantOf(t, imported, "shop").publish("log.trellis", 2)
	run(imported, "backup", "LOG", backup)
	imported.Stop()
	old := s.reference()
	run(old, "rm", "-f", "LOG")
	run(old, "restore", backup)
	tenantOf(t, old, "shop").requireState("LOG", 12, 12)
}

func TestChangeoverKeepsTimersRunning(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	old := s.reference()
	shop := tenantOf(t, old, "shop")
	shop.stream("AGED", `,"max_age":1000000000`)
	shop.stream("TTL", `,"allow_msg_ttl":true,"subject_delete_marker_ttl":1000000000`)
	shop.stream("LATER", `,"allow_msg_schedules":true`)
	shop.stream("SLOW", "")
	shop.publish("slow", 1)
	shop.consumer("SLOW", "c", `,"ack_policy":"explicit","ack_wait":1000000000`)
	shop.fetch("SLOW", "c", leave)
	shop.publish("aged", 3)
	shop.send("ttl.a", "short", "Nats-TTL", "1s")
	shop.send("ttl.b", "long", "Nats-TTL", "1h")
	due := time.Now().Add(2 * time.Second).UTC()
	shop.send("later.plan", "x", "Nats-Schedule", "@at "+due.Format(time.RFC3339), "Nats-Schedule-Target", "later.due")
	old.Stop()
	<-time.After(time.Until(due)) // everything is overdue at the import

	shop = tenantOf(t, s.trellis(), "shop")
	shop.requireState("AGED", 0, 3)
	shop.awaitLast("TTL", 3) // the delete marker
	shop.api("STREAM.MSG.GET.TTL", `{"seq":2}`)
	shop.awaitLast("LATER", 2)
	shop.fetch("SLOW", "c", ack)
}

// Each start is killed a little later than the one before, until the import has finished.
func TestChangeoverSurvivesKills(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	old := s.reference()
	shop, payload := tenantOf(t, old, "shop"), string(randomBytes(32<<10))
	messages := testsize.Pick(300, 6000)
	for _, name := range []string{"A", "B", "C"} {
		shop.stream(name, "")
		for i := range messages {
			shop.send(strings.ToLower(name)+".x", fmt.Sprint(i, payload))
		}
		shop.api("STREAM.MSG.DELETE."+name, `{"seq":%d}`, messages)
		shop.consumer(name, "c", "")
		shop.fetch(name, "c", ack, leave)
	}
	old.Stop()
	want, resumed := takeInventory(t, s.clone(t).reference()), 0
	for wait := time.Millisecond; ; wait += wait/4 + time.Millisecond {
		run := server.Launch(t, s.options(server.Binary(t)))
		run.WaitFor("of nats-server")
		if wait > server.Patience {
			t.Fatalf("the import does not finish; the last start has logged:\n%s", run.Stderr())
		}
		<-time.After(wait) // no condition is awaited: this picks the moment of the crash
		run.Kill()
		if strings.Contains(run.Stderr(), "needed only to go back") {
			break
		}
		if strings.Contains(run.Stderr(), "Resuming the import") {
			resumed++
		}
	}
	t.Logf("%d starts resumed an import", resumed)
	want.require(t, takeInventory(t, s.trellis()))
}

func TestChangeoverAsksTheServiceManagerToWait(t *testing.T) {
	t.Parallel()
	s := smallSite(t, "")
	name := fmt.Sprintf("@trellis-changeover-%d", os.Getpid())
	manager, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Skipf("NOT TESTED: %v", err)
	}
	defer manager.Close()
	s.trellis("NOTIFY_SOCKET=" + name)
	message := make([]byte, 200)
	if err := manager.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
		t.Fatal(err)
	}
	n, _, err := manager.ReadFrom(message)
	if got := string(message[:n]); !strings.Contains(got, "\nEXTEND_TIMEOUT_USEC=") {
		t.Errorf("the first notification is %q, %v", got, err)
	}
}

func TestChangeoverFromTheDefaultDirectory(t *testing.T) {
	t.Parallel()
	s := &site{t, t.TempDir(), "jetstream: enabled\n" + changeoverAccounts}
	temporary := "TMPDIR=" + s.dir
	old := server.Start(t, s.options(referenceBinary, temporary))
	shop := tenantOf(t, old, "shop")
	shop.stream("LOG", "")
	shop.publish("log", 3)
	old.Stop()
	for _, program := range []string{server.Binary(t), server.Binary(t), referenceBinary} {
		run := server.Start(t, s.options(program, temporary))
		tenantOf(t, run, "shop").requireState("LOG", 3, 3)
		run.Stop()
	}
}

func TestChangeoverFromAServerWithOnlyMemoryStreams(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	old := s.reference()
	tenantOf(t, old, "shop").stream("CACHE", `,"storage":"memory"`)
	old.Stop() // it leaves the account's folder for streams, which is empty
	tenantOf(t, s.trellis(), "shop").stream("A", "")
}
