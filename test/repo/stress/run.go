package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// runTimeout ends a run that hangs, with its stacks.
	runTimeout = 10 * time.Minute
	// maxWholeRuns ends the repetition of a quick package before its time is up.
	maxWholeRuns = 200
	// maxCauses is the number of lines that is printed of a failed run.
	maxCauses = 20
)

// size is an environment variable that selects a size of test/kit/testsize.
type size string

const (
	defaultSize  size = "TRELLIS_TEST_EXTENDED="
	extendedSize size = "TRELLIS_TEST_EXTENDED=1"
)

// runner runs the compiled tests of one package.
type runner struct {
	options
	folder string
	binary string
}

func stressPackage(ctx context.Context, o options, folder string, t target) error {
	scratch, err := os.MkdirTemp("", "stress")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	r := runner{options: o, folder: folder, binary: filepath.Join(scratch, "stress.test")}
	build := r.command(ctx, "go", "test", "-c", "-race", "-vet=off", "-ldflags=-w", "-o", r.binary, ".")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("compiling: %w\n%s", err, out)
	}
	if _, err := os.Stat(r.binary); errors.Is(err, fs.ErrNotExist) {
		fmt.Printf("*** NOT TESTED: the tests of %s need a build tag or another platform\n", folder)
		return nil
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for range o.busy {
		go spin(ctx)
	}
	skipped := t.tests
	for _, size := range []size{defaultSize, extendedSize} {
		skipped, err = r.repeatTests(ctx, skipped, size)
		if err != nil {
			return err
		}
	}
	for _, test := range skipped {
		fmt.Printf("*** NOT TESTED: %s %s is skipped, or needs a build tag\n", folder, test)
	}
	if t.whole {
		return r.repeatAll(ctx)
	}
	return nil
}

func spin(ctx context.Context) {
	for ctx.Err() == nil {
	}
}

// repeatTests repeats the named tests, and returns those that do not run at this size.
func (r runner) repeatTests(ctx context.Context, tests []string, s size) (skipped []string, err error) {
	if len(tests) == 0 {
		return nil, nil
	}
	began := time.Now()
	for run := 1; run <= r.runs; run++ {
		out, err := r.run(ctx, "^("+strings.Join(tests, "|")+")$", s)
		if err != nil {
			return nil, fmt.Errorf("run %d of the changed tests: %w", run, err)
		}
		skipped = slices.DeleteFunc(slices.Clone(tests), func(test string) bool {
			return bytes.Contains(out, []byte("--- PASS: "+test+" "))
		})
		if len(skipped) == len(tests) {
			return skipped, nil
		}
	}
	r.report(fmt.Sprint(len(tests)-len(skipped), " changed tests"), r.runs, began)
	return skipped, nil
}

func (r runner) repeatAll(ctx context.Context) error {
	began := time.Now()
	for run := 1; ; run++ {
		out, err := r.run(ctx, ".", defaultSize)
		if err != nil {
			return fmt.Errorf("run %d of all tests: %w", run, err)
		}
		if !bytes.Contains(out, []byte("--- PASS: ")) {
			fmt.Printf("*** NOT TESTED: the tests of %s are skipped at the default size\n", r.folder)
			return nil
		}
		if run == maxWholeRuns || time.Since(began) >= r.duration {
			r.report("all tests", run, began)
			return nil
		}
	}
}

func (r runner) report(what string, runs int, began time.Time) {
	fmt.Printf("ok    %s: %s, %d runs in %.0f s\n", r.folder, what, runs, time.Since(began).Seconds())
}

var cause = regexp.MustCompile(`(?m)^\s*(--- FAIL: |panic: |fatal error: |WARNING: DATA RACE).*`)

// run runs the tests that match a pattern once, and returns their output. After a failure, that is in a file.
func (r runner) run(ctx context.Context, pattern string, s size) ([]byte, error) {
	command := r.command(ctx, r.binary, "-test.v", "-test.run="+pattern, "-test.timeout="+runTimeout.String())
	command.Env = append(command.Env, string(s))
	out, failure := command.CombinedOutput()
	if failure == nil {
		return out, nil
	}
	log := filepath.Join(r.logs, "stress-"+strings.ReplaceAll(r.folder, "/", "-")+".log")
	if err := os.WriteFile(log, out, 0o644); err != nil {
		return nil, fmt.Errorf("%w\n%s", errors.Join(failure, err), out)
	}
	causes := bytes.Join(cause.FindAll(out, maxCauses), []byte("\n"))
	return nil, fmt.Errorf("%w; the output is in %s\n%s", failure, log, causes)
}

func (r runner) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = r.folder
	command.Env = append(command.Environ(), "CGO_ENABLED=1", "TRELLIS_TEST_FULL=")
	command.WaitDelay = time.Minute // a child of the tests may keep their output open
	return command
}
