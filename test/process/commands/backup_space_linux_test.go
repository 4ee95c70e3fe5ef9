//go:build integration

package commands

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var storesOnOneDisk = map[string]string{
	"file":   plainJetStream,
	"sqlite": plainJetStream + "storage { main { driver: sqlite, file: main.db } }",
	"sealed": plainJetStream + "storage { main { driver: file, dir: main, seal { key: hidden-word } } }",
}

// backupWithOrders returns the backup of another server, which has the stream BIG.
func backupWithOrders(t *testing.T, config string, messages int, flags ...string) string {
	s := newSite(t, t.TempDir(), 1, config)
	createOrders(t, s.js, "BIG", 1, messages)
	path := filepath.Join(t.TempDir(), "backup")
	s.store(nil, nil, "backup", append(flags, "--out", path)...).expect(t, succeeds)
	s.stop()
	return path
}

// expectServing starts the server, and requires that it has only KEPT and takes a publish.
func (s *site) expectServing() {
	s.t.Helper()
	s.start()
	s.expectAbsent("BIG")
	expectOrders(s.t, s.js, "KEPT", 1, 3)
	_, err := s.js.Publish(s.t.Context(), "KEPT", orderPayload(4))
	must(s.t, err)
}

func TestRestoreThatDoesNotFitLeavesTheServerServing(t *testing.T) {
	t.Parallel()
	for name, config := range storesOnOneDisk {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, smallDisk(t, 10), 1, config)
			createOrders(t, s.js, "KEPT", 1, 3)
			s.stop()
			for _, backup := range []string{
				backupWithOrders(t, config, 380, "--all"),
				backupWithOrders(t, config, 380),
				backupWithOrders(t, config, 270, "--all"), // it fits, but the server would refuse publishes
			} {
				r := s.store(nil, nil, "restore", "--from", backup)
				r.expect(t, fails, "not enough space", "Nothing was changed")
			}
			s.expectServing()
		})
	}
}

// A store that compresses is not checked first, so these restores meet the full disk.
const compressingStore = plainJetStream + "storage { main { driver: file, dir: main, compression: s2 } }"

func TestRestoreThatFillsTheDiskIsUndone(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{{"--all"}, nil} {
		s := newSite(t, smallDisk(t, 10), 1, compressingStore)
		createOrders(t, s.js, "KEPT", 1, 3)
		s.stop()
		backup := backupWithOrders(t, compressingStore, 380, flags...)
		for range 2 {
			s.store(nil, nil, "restore", "--from", backup).expect(t, fails, "not enough space", `"main" is as it was`)
		}
		s.store(nil, nil, "verify").expect(t, succeeds, "3 logs")
		s.expectServing()
	}
}

func TestImportThatFillsTheDiskIsUndone(t *testing.T) {
	t.Parallel()
	for name, config := range storesOnOneDisk {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, smallDisk(t, 10), 1, config)
			createOrders(t, s.js, "KEPT", 1, 3)
			s.stop()
			lines := fmt.Appendf(nil, `{"log":%q,"first":1,"last":4000}`, ordersID)
			for seq := range 4000 {
				lines = fmt.Appendf(lines, "\n"+`{"seq":%d,"time":"2026-01-02T03:04:05Z","subject":"a","payload":%q}`,
					seq+1, strings.Repeat("abcd", 1024))
			}
			s.store(nil, nil, "import", "--from", file(t, "lines", string(lines))).expect(t, fails, "is as it was")
			s.expectServing()
		})
	}
}

func TestFailedReplacementLosesOnlyTheStreamThatItNames(t *testing.T) {
	testsize.ExtendedOnly(t) // the restore waits for the space of the replaced streams
	t.Parallel()
	s := newSite(t, smallDisk(t, 24), 1, compressingStore)
	names := []string{"A", "B", "C", "D"}
	const messages = 96
	for _, name := range names {
		createOrders(t, s.js, name, 1, messages)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	s.store(nil, nil, "backup", "--all", "--out", backup).expect(t, succeeds)
	for _, name := range names {
		stream, err := s.js.Stream(t.Context(), name)
		must(t, err)
		must(t, stream.Purge(t.Context()))
	}
	createOrders(t, s.js, "KEPT", 1, 3)
	s.stop()
	s.start() // that reclaims the space
	s.stop()
	empty := fillDisk(t, s.dir(), 3*messages*orderSize)
	r := s.store(nil, nil, "restore", "--from", backup, "--replace").expect(t, fails, "not enough space")
	empty()
	s.expectServing()
	for _, name := range names {
		switch title := "stream $G/" + name; {
		case strings.Contains(r.stderr, title+" is as the backup has it"):
			expectOrders(t, s.js, name, 1, messages)
		case strings.Contains(r.stderr, title+" was being replaced"):
			s.expectAbsent(name)
		default:
			stream, err := s.js.Stream(t.Context(), name)
			must(t, err)
			if stream.CachedInfo().State.FirstSeq != messages+1 {
				t.Errorf("%s: %+v\n%s", name, stream.CachedInfo().State, r.stderr)
			}
		}
	}
	if lost := strings.Count(r.stderr, "was being replaced"); lost > 1 {
		t.Errorf("%d streams are lost: %s", lost, r.stderr)
	}
	s.stop()
	s.store(nil, nil, "restore", "--from", backup, "--replace").expect(t, succeeds)
	s.start()
	for _, name := range names {
		expectOrders(t, s.js, name, 1, messages)
	}
}

func TestRestoreIsUndoneIfAnotherProgramFillsTheDisk(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, config := range storesOnOneDisk {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, smallDisk(t, 100), 1, config)
			createOrders(t, s.js, "KEPT", 1, 3)
			s.stop()
			restore := exec.Command(server.Binary(t), "store", "restore", "-c", "server.conf", "--from",
				backupWithOrders(t, config, 1200, "--all"))
			var stderr bytes.Buffer
			restore.Dir, restore.Stderr = s.dir(), &stderr
			must(t, restore.Start())
			ended := make(chan error, 1)
			go func() { ended <- restore.Wait() }()
			for diskspace.Size(s.dir()) < 8<<20 && len(ended) == 0 {
				time.Sleep(time.Millisecond)
			}
			_ = restore.Process.Signal(unix.SIGSTOP) // it may have ended
			filler := filepath.Join(s.dir(), "filler")
			_ = os.WriteFile(filler, make([]byte, 100<<20), 0o600) // it fails when the disk is full
			_ = restore.Process.Signal(unix.SIGCONT)
			err := <-ended
			must(t, os.Remove(filler))
			if err == nil { // it was faster than the test
				s.start()
				expectOrders(t, s.js, "BIG", 1, 1200)
				return
			}
			t.Log(stderr.String())
			s.expectServing()
		})
	}
}

func TestRestoreIsUndoneWhenItsTerminalHangsUp(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	createOrders(t, s.js, "KEPT", 1, 3)
	s.stop()
	restore := exec.Command(server.Binary(t), "store", "restore", "-c", "server.conf", "--from",
		backupWithOrders(t, plainJetStream, 400, "--all"))
	restore.Dir = s.dir()
	size, ended := diskspace.Size(s.dir()), make(chan error, 1)
	must(t, restore.Start())
	go func() { ended <- restore.Wait() }()
	for diskspace.Size(s.dir()) < size+2<<20 && len(ended) == 0 {
		time.Sleep(time.Millisecond)
	}
	_ = restore.Process.Signal(unix.SIGHUP) // it may have ended
	<-ended
	s.start()
	expectOrders(t, s.js, "KEPT", 1, 3)
}

func TestFullServerIsRestoredOnADiskOfTheSameSize(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, config := range storesOnOneDisk {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, smallDisk(t, 64), 1, config)
			createOrders(t, s.js, "BIG", 1, 1)
			messages := 1
			for ; ; messages++ {
				if _, err := s.js.Publish(t.Context(), "BIG", orderPayload(messages+1)); err != nil {
					break
				}
			}
			s.stop()
			var backup bytes.Buffer
			s.store(nil, &backup, "backup", "--all", "--out", "-").expect(t, succeeds)
			path := file(t, "backup", backup.String())
			s.store(nil, nil, "restore", "--from", path, "--replace").expect(t, succeeds)
			s.start()
			expectOrders(t, s.js, "BIG", 1, messages)

			other := storehouse{smallDisk(t, 64)}
			other.write(t, "server.conf", config)
			other.store(t, "restore", "--from", path).expect(t, succeeds)
		})
	}
}

func TestBackupsOnTheStoresDiskLeaveTheServerItsRoom(t *testing.T) {
	t.Parallel()
	for name, config := range storesOnOneDisk {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, smallDisk(t, 20), 1, config)
			createOrders(t, s.js, "ORDERS", 1, 64) // a tenth of the disk
			refusals := 0
			for night := range 12 {
				if night%3 == 0 {
					s.stop()
				}
				args := []string{"--out", fmt.Sprint(night, ".backup"), "--all"}[:2+night%2]
				if r := s.store(nil, nil, "backup", args...); r.code != succeeds {
					r.expect(t, fails, "not enough space", "Delete older files")
					refusals++
				}
				s.start()
				_, err := s.js.Publish(t.Context(), "ORDERS", orderPayload(0), jetstream.WithRetryAttempts(0))
				must(t, err)
			}
			left, _ := filepath.Glob(filepath.Join(s.dir(), "*.backup*"))
			if len(left) != 12-refusals || refusals == 0 || len(left) < 3 {
				t.Errorf("after %d refusals, the disk has %v", refusals, left)
			}
		})
	}
}

// The unit vm runs the same unit under systemd.
func TestTimerOfTheGuideRecoversFromAFullDiskAndKeepsGoodBackups(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/guides/storage/backup.md")
	must(t, err)
	if !bytes.Contains(guide, []byte("\nAfter=trellis.service\n")) {
		t.Error("the backup may start before the server")
	}
	s := newSite(t, smallDisk(t, 20), 1, plainJetStream)
	createOrders(t, s.js, "ORDERS", 1, 64) // a tenth of the disk
	folder := filepath.Join(s.dir(), "trellis-backup")
	must(t, os.Mkdir(folder, 0o700))
	for _, name := range []string{"1", "2", "3", "4", "5", "6"} {
		must(t, os.WriteFile(filepath.Join(folder, "0"+name+".backup"), make([]byte, 2<<20), 0o600))
	}
	night := func(date int, config string) (names string, err error) {
		script := "set -e"
		for _, line := range regexp.MustCompile(`(?m)^ExecStart\w*=(.*)`).FindAllSubmatch(guide, -1) {
			here := strings.NewReplacer("%S", s.dir(), "$$(date +%%FT%%H%%M%%S)", fmt.Sprint(date),
				"trellis store", server.Binary(t)+" store", "/etc/trellis/trellis.conf", config)
			script += "\n" + here.Replace(string(line[1]))
		}
		unit := exec.Command("sh", "-c", script)
		unit.Dir = s.dir()
		err = unit.Run()
		return storehouse{folder}.entries(t), err
	}
	for date := 10; date < 14; date++ {
		if names, err := night(date, "server.conf"); err != nil || strings.Count(names, ".backup") != 3 {
			t.Fatalf("night %d: %s, %v", date, names, err)
		}
	}
	for date := 14; date < 17; date++ {
		if names, err := night(date, "absent.conf"); err == nil || names != "12.backup 13.backup" {
			t.Fatalf("night %d: %s, %v", date, names, err)
		}
	}
	_, err = s.js.Publish(t.Context(), "ORDERS", orderPayload(0))
	must(t, err)
}

func TestPipeThatBreaksFailsTheBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	check := func() {
		for _, flags := range [][]string{{"--all", "--out", "-"}, {"--out", "-"}} {
			reader, writer, err := os.Pipe()
			must(t, err)
			go func() {
				defer reader.Close()
				_, _ = io.ReadFull(reader, make([]byte, 10))
			}()
			s.store(nil, writer, "backup", flags...).expect(t, fails, "broken pipe")
			must(t, writer.Close())
		}
	}
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SMALL"})
	must(t, err)
	check() // this backup fits into the pipe's buffer
	createOrders(t, s.js, "KEPT", 1, 3)
	check()
	s.stop()
	check()
	s.expectServing()
}

func TestCompressedStreamLargerThanItsDiskBlocksNoRestore(t *testing.T) {
	t.Parallel()
	const config = "jetstream { store_dir: data, max_file: 1GB }"
	s := newSite(t, smallDisk(t, 40), 1, config)
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "LOGS", Compression: jetstream.S2Compression})
	must(t, err)
	for range 90 {
		poll.Until(t, func() error { // compression may lag
			_, err := s.js.Publish(t.Context(), "LOGS", make([]byte, 480<<10))
			return err
		})
	}
	backup := filepath.Join(t.TempDir(), "backup")
	s.store(nil, nil, "backup", "--all", "--out", backup).expect(t, succeeds)
	s.delete("LOGS")
	s.store(nil, nil, "restore", "--from", backup, "--stream", "LOGS").expect(t, succeeds, "90 messages")
	s.stop()
	s.store(nil, nil, "restore", "--from", backupWithOrders(t, config, 1, "--all")).expect(t, succeeds)
}
