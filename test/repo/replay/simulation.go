package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// runLimit ends a run that hangs, with its stacks. A watchdog inside the process would disturb its schedule.
const runLimit = 10 * time.Minute

// simulation is a test that takes its seeds from test/kit/simkit.
type simulation struct {
	folder, test string

	binary     string
	repeatable bool // whether the binary has the overlay
}

func (s *simulation) compile(installed toolchain, scratch string) error {
	s.binary = filepath.Join(scratch, "simulation.test")
	build := exec.Command("go", "test", "-C", s.folder, "-c", "-tags=simulation", "-vet=off", "-o", s.binary)
	unsupported := installed.checkSupported()
	s.repeatable = unsupported == nil
	if s.repeatable {
		overlay, err := installed.writeOverlay(scratch)
		if err != nil {
			return err
		}
		build.Args = append(build.Args, "-overlay", overlay)
	} else {
		fmt.Printf("*** NOT TESTED: seeds do not repeat, because %v\n", unsupported)
	}
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("compiling %s: %w\n%s", s.folder, err, out)
	}
	return nil
}

// run runs one seed in a process of its own, and returns its output.
func (s *simulation) run(seed uint64) (string, error) {
	// Paths appear in journals and in the keys of maps, so every run of a seed gets the same folder.
	temporary := filepath.Join(os.TempDir(), fmt.Sprint("replay-", seed))
	if err := os.Mkdir(temporary, 0o700); err != nil {
		return "", fmt.Errorf("%w; remove it, unless this seed is running", err)
	}
	defer os.RemoveAll(temporary)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runLimit)
	defer cancel()
	child := exec.CommandContext(ctx, s.binary, "-test.run=^"+s.test+"$")
	child.Args[0] = filepath.Base(s.binary)
	child.Dir = s.folder
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGQUIT) }
	child.WaitDelay = time.Minute
	// Nothing is inherited, since even the length of a variable moves the objects on the heap.
	child.Env = []string{
		fmt.Sprint("TRELLIS_SIMULATION_FIRST_SEED=", seed), "TRELLIS_SIMULATION_SEEDS=1",
		fmt.Sprint("TRELLIS_SIMULATION_CHILD=", seed), "TRELLIS_SIMULATION_REPLAY=1", "TMPDIR=" + temporary, "TZ=UTC",
		"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=6GiB", "GODEBUG=memprofilerate=0",
	}
	out, err := child.CombinedOutput()
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return "", context.Canceled
	case strings.Contains(string(out), "no tests to run"):
		return "", fmt.Errorf("%s has no test %s", s.folder, s.test)
	}
	return processID.ReplaceAllString(string(out), "[PID] $1"), err
}

// processID matches the beginning of a server's log line.
var processID = regexp.MustCompile(`\[\d+\] (\d{4}/|\[[A-Z]{3}\])`)

// compareJournals names the first line that differs.
func compareJournals(first, second string) error {
	if strings.TrimSpace(first) == "PASS" {
		return errors.New("the test prints no journal; see simkit.Replaying")
	}
	const end = "\n(the end)"
	a, b := strings.Split(first+end, "\n"), strings.Split(second+end, "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Errorf("the journals differ from line %d of %d:\n%s\n%s", i+1, len(a), a[i], b[i])
		}
	}
	return nil
}
