//go:build integration

package scenarios

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
	filedriver "github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// trellis runs a command, which must succeed, and returns what it printed.
func trellis(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command(server.Binary(t), args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

// swappable is a configuration whose default store is DEFAULT.
const swappable = `store_dir: state
storage {
  default: DEFAULT
  lite { driver: sqlite, file: lite.db }
  files { driver: file, dir: files }
  sealed { driver: file, dir: sealed, seal { key: "a key" } }
}
`

// writerVariable makes the test binary a writer: it names the configuration.
const writerVariable = "TRELLIS_TEST_WRITER"

// writtenLog is the log that a writer writes.
var writtenLog = storage.LogID{0x57}

// write appends to a log of the default store, many batches at a time, until the process is killed. It prints
// the last sequence of each batch that is done.
func write(configuration string) error {
	ctx := context.Background()
	opened, err := openDefault(ctx, configuration)
	if err != nil {
		return err
	}
	session, opening := opened.Session()
	number, seq := uint64(0), uint64(0)
	done := make(chan error)
	submit := func(told func(error), ops ...storage.Op) error {
		number++
		return session.Submit(&storage.Batch{Epoch: opening.Epoch, Number: number, Ops: ops}, told)
	}
	switch logs, err := session.Logs(ctx, writtenLog, 1); {
	case err != nil:
		return err
	case len(logs) > 0:
		seq = logs[0].Last
	default:
		if err := submit(func(err error) { go func() { done <- err }() }, storage.Op{Kind: storage.Create, Log: writtenLog, Label: "WRITTEN"}); err != nil {
			return err
		}
		if err := <-done; err != nil {
			return err
		}
	}
	const underWay = 32
	acknowledged := make(chan uint64, underWay) // 0 for a batch that failed
	for waiting := 0; ; {
		var records []storage.Record
		for range 1 + seq%5 {
			seq++
			records = append(records, storage.Record{Seq: seq, Time: int64(seq), Subject: []byte("written"), Payload: payloadOf(seq)})
		}
		last := seq
		err := submit(func(err error) {
			if err != nil {
				last = 0
			}
			acknowledged <- last
		}, storage.Op{Kind: storage.Append, Log: writtenLog, Records: records})
		if err != nil {
			return err
		}
		if waiting++; waiting < underWay {
			continue
		}
		waiting--
		fmt.Println(<-acknowledged)
	}
}

// openDefault opens the default store of a configuration.
func openDefault(ctx context.Context, configuration string) (*store.Store, error) {
	registry, err := host.NewRegistry(host.Drivers{Storage: []storage.Driver{filedriver.Driver{}, memory.Driver{}, sqlite.Driver{}}})
	if err != nil {
		return nil, err
	}
	o, _, err := config.Load(configuration, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	plan, err := store.NewPlan(o, host.NewPlugins(registry, nil, ""))
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(plan.Stores, func(p store.Planned) bool { return p.Name == plan.Of(store.Default) })
	return plan.Stores[i].Open(ctx, slog.New(slog.NewTextHandler(os.Stderr, nil)))
}

func payloadOf(seq uint64) []byte { return bytes.Repeat([]byte(strconv.FormatUint(seq, 10)+" "), 20) }

// killWriter has another process write until it has printed enough, kills it, and returns the last sequence that it
// was told is stored.
func killWriter(t *testing.T, dir string) uint64 {
	t.Helper()
	writer := exec.Command(os.Args[0])
	writer.Dir = dir
	writer.Env = append(os.Environ(), writerVariable+"=server.conf")
	writer.Stderr = os.Stderr
	out, err := writer.StdoutPipe()
	if err == nil {
		err = writer.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	last := uint64(0)
	lines := bufio.NewScanner(out)
	for n := 1; lines.Scan(); n++ {
		seq, err := strconv.ParseUint(lines.Text(), 10, 64)
		if err != nil || seq == 0 {
			t.Fatalf("the writer says %q", lines.Text())
		}
		last = seq
		if n == testsize.Pick(100, 400) {
			if err := writer.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := writer.Wait(); err == nil || writer.ProcessState.Exited() {
		t.Fatalf("the writer was not killed: %v", writer.ProcessState)
	}
	return last
}

// checkWritten fails unless a store has every record up to an acknowledged one, and none that is not whole.
func checkWritten(t *testing.T, dir, name string, acknowledged uint64) {
	t.Helper()
	trellis(t, dir, "store", "verify", "-c", "server.conf", "--store", name)
	out := trellis(t, dir, "store", "export", "-c", "server.conf", "--store", name, "--log", writtenLog.String())
	seq := uint64(0)
	lines := json.NewDecoder(strings.NewReader(out))
	for head := true; lines.More(); head = false {
		var line struct {
			Seq     uint64
			Payload []byte
		}
		if err := lines.Decode(&line); err != nil {
			t.Fatal(err)
		}
		if head {
			continue
		}
		if seq++; line.Seq != seq || !bytes.Equal(line.Payload, payloadOf(seq)) {
			t.Fatalf("%s: record %d stands where %d should: %q", name, line.Seq, seq, line.Payload)
		}
	}
	if seq < acknowledged {
		t.Errorf("%s: acknowledged up to %d, stored up to %d", name, acknowledged, seq)
	}
}

var digest = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

// The default store is exchanged by a word of the configuration, and what it held is moved, there and back; whoever
// writes is killed again and again, and loses nothing that was acknowledged.
func TestDefaultStoreSwapped(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	dir := t.TempDir()
	choose := func(name string) {
		t.Helper()
		text := strings.ReplaceAll(swappable, "DEFAULT", name)
		if err := os.WriteFile(filepath.Join(dir, "server.conf"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	before := ""
	for i, name := range []string{"lite", "files", "sealed", "lite", "sealed", "files", "lite"} {
		choose(name)
		if before != "" {
			original := digest.FindString(trellis(t, dir, "store", "backup", "-c", "server.conf", "--store", before, "--out", fmt.Sprint(i, ".backup")))
			moved := trellis(t, dir, "store", "migrate", "-c", "server.conf", "--from", before, "--to", name)
			copied := digest.FindString(trellis(t, dir, "store", "backup", "-c", "server.conf", "--store", name, "--out", fmt.Sprint(i, ".copy")))
			if original == "" || copied != original || digest.FindString(moved) != original {
				t.Errorf("from %s to %s: %s became %s, told as %s", before, name, original, copied, moved)
			}
		}
		kills := 2
		if i >= 3 { // each store has had its first turn
			kills = testsize.Pick(1, 2)
		}
		for range kills {
			acknowledged := killWriter(t, dir)
			checkWritten(t, dir, name, acknowledged)
		}
		before = name
	}
	s := server.Start(t, server.Options{Dir: dir, Config: strings.ReplaceAll(swappable, "DEFAULT", before)})
	s.WaitFor("Storage opened store=lite driver=sqlite survives=power")
	s.Stop()
}
