//go:build integration

package commands

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestRootReadsTheSecretsAndOpensTheStoresAsTheirOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: another user's stores, without root")
	}
	const owner = 65534 // who also runs the database of a test
	private := storehouse{filepath.Dir(file(t, "key", "hidden-word"))}
	must(t, os.Chmod(private.dir, 0o700))
	data, err := os.MkdirTemp("/tmp", "trellis-owned-") // the folders of tests are closed to other users
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(data)) })
	database := "driver: sqlite, file: \"DATA/db\""
	if testsize.Extended() {
		private.write(t, "dsn", testdb.Start(t, dbserver.Postgres).DSN)
		database = `driver: postgres, dsn_file: "SECRETS/dsn"`
	}
	config := strings.NewReplacer("DATA", data, "SECRETS", private.dir).Replace(`expand_variables: true
		jetstream { store_dir: "DATA", key: "${file:SECRETS/key}" }
		storage { default: main, main { driver: file, dir: "DATA/main", seal { key_file: "SECRETS/key" } }
			db { ` + database + ` } }`)
	s := newSwap(t, config)
	s.Kill()
	for _, path := range append(filesIn(t, data), data) {
		must(t, os.Chown(path, owner, owner))
	}
	private.write(t, "server.conf", config)
	private.store(t, "verify").expect(t, succeeds, "3 logs")
	run(t, "doctor", "-c", private.path("server.conf")).expect(t, succeeds)
	private.store(t, "backup", "--all", "--out", "backup").expect(t, succeeds)
	private.store(t, "export", "--stream", "OLD", "--out", "old").expect(t, succeeds)
	private.store(t, "import", "--from", "old", "--skip-existing").expect(t, succeeds, "skipped stream OLD")
	must(t, os.RemoveAll(filepath.Join(data, "main")))
	private.store(t, "restore", "--from", "backup").expect(t, succeeds)
	for _, path := range filesIn(t, data) {
		if info, err := os.Stat(path); err != nil || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s is not the owner's: %v", path, err)
		}
	}
	s.start(config)
	s.expect("OLD")
}

func TestRootRestoresANewStoreDirForTheOwnerOfItsParent(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: another user's stores, without root")
	}
	const owner = 65534
	home, err := os.MkdirTemp("/tmp", "trellis-owned-") // the folders of tests are closed to other users
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(home)) })
	must(t, os.Chown(home, owner, owner))
	h := storehouse{home}
	h.write(t, "server.conf", twoStores)
	h.store(t, "restore", "--from", backedUpSwap(t).path("all")).expect(t, succeeds)
	for _, name := range []string{"data", "main", "lite.db"} {
		if info, err := os.Stat(h.path(name)); err != nil || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s is not the owner's: %v", name, err)
		}
	}
}

// anonymousMiB returns the resident memory of a process without its mapped files, or 0 once it has ended.
func anonymousMiB(pid int) (size int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, field, _ := strings.Cut(string(status), "RssAnon:")
	_, _ = fmt.Sscan(field, &size)
	return size >> 10
}

// peakMiB runs a store command. It returns the highest sample of its memory plus the growth of the server's. Its input
// and output are pipes, and the input may be nil.
func (s *swap) peakMiB(stdin io.Reader, args ...string) (peak int) {
	cmd := exec.Command(server.Binary(s.t), slices.Concat([]string{"store"}, args, []string{"-c", "server.conf"})...)
	cmd.Dir, cmd.Stdin, cmd.Stdout = s.dir, stdin, io.Discard
	idle, ended := anonymousMiB(s.PID()), make(chan error)
	s.check(cmd.Start())
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case err := <-ended:
			s.check(err)
			return peak
		case <-time.After(5 * time.Millisecond):
			peak = max(peak, anonymousMiB(cmd.Process.Pid)+max(anonymousMiB(s.PID())-idle, 0))
		}
	}
}

func TestMemoryOfBackupAndRestoreDoesNotGrowWithTheData(t *testing.T) {
	testsize.FullOnly(t)
	t.Parallel()
	measure := func(megabytes int) map[string]int {
		s := newSwap(t, twoStores)
		_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "LITE", Metadata: map[string]string{"trellis.store": "lite"},
		})
		s.check(err)
		payload := make([]byte, 4000)
		for i := range megabytes {
			for range 249 {
				s.check(s.js.Conn().Publish([]string{"OLD", "LITE"}[i%2], payload))
			}
			_, err := s.js.Publish(t.Context(), []string{"OLD", "LITE"}[i%2], payload)
			s.check(err)
		}
		backup := filepath.Join(t.TempDir(), "backup")
		peaks := map[string]int{"online backup": s.peakMiB(nil, "backup", "--all", "--out", backup)}
		peaks["online backup to a pipe"] = s.peakMiB(nil, "backup", "--all", "--out", "-")
		s.Stop()
		s.check(os.Remove(backup))
		peaks["offline backup"] = s.peakMiB(nil, "backup", "--all", "--out", backup)
		if info, err := os.Stat(backup); err != nil || info.Size() < int64(megabytes)*1e6 {
			t.Fatalf("the backup is too small: %v, %v", info, err)
		}
		for step, args := range map[string][]string{
			"restore":                    {"--from", backup},
			"restore from a pipe":        {"--from", "-"},
			"half, as a stream, by pipe": {"--from", "-", "--stream", "OLD"},
		} {
			s.check(os.RemoveAll(s.dir))
			s.dir = t.TempDir()
			s.write(t, "server.conf", twoStores)
			content, err := os.Open(backup)
			s.check(err)
			peaks[step] = s.peakMiB(bufio.NewReader(content), append([]string{"restore"}, args...)...)
			s.check(content.Close())
		}
		t.Logf("MiB at %d MB: %v", megabytes, peaks)
		return peaks
	}
	small := measure(100)
	for step, peak := range measure(1000) {
		if peak > small[step]+64 && testsize.MeasuresMemory() {
			t.Errorf("%s: %d MiB at 100 MB, and %d MiB at 1 GB", step, small[step], peak)
		}
	}
}
