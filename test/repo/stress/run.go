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

// compile links the tests of a package into a file, and returns their jobs.
func (r runner) compile(ctx context.Context, t target) ([]*job, error) {
	build := r.command(ctx, "go", "test", "-c", "-race", "-tags=integration", "-vet=off", "-ldflags=-w", "-o", r.binary)
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compiling %s: %w\n%s", r.folder, err, out)
	}
	if _, err := os.Stat(r.binary); errors.Is(err, fs.ErrNotExist) {
		return []*job{{name: r.folder, err: errSkipped}}, nil
	}
	var jobs []*job
	if len(t.tests) > 0 {
		jobs = append(jobs, r.changedJob(ctx, t.tests))
	}
	if t.whole {
		jobs = append(jobs, r.wholeJob(ctx))
	}
	return jobs, nil
}

// changedJob runs the named tests, each at the smallest size at which it is not skipped.
func (r runner) changedJob(ctx context.Context, tests []string) *job {
	j := &job{name: r.folder + ", changed tests", changed: true, maxRuns: r.runs}
	j.run = func(timeout time.Duration) error {
		deadline := time.Now().Add(timeout)
		skipped := slices.Clone(tests)
		for _, s := range []size{defaultSize, extendedSize} {
			out, err := r.run(ctx, "^("+strings.Join(skipped, "|")+")$", s, max(time.Until(deadline), time.Second))
			skipped = slices.DeleteFunc(skipped, func(test string) bool {
				return bytes.Contains(out, []byte("--- PASS: "+test+" "))
			})
			if err != nil || len(skipped) == 0 {
				return err
			}
		}
		if len(skipped) == len(tests) {
			return errSkipped
		}
		fmt.Printf("*** NOT TESTED: %s %s: %v\n", r.folder, strings.Join(skipped, " "), errSkipped)
		tests = slices.DeleteFunc(tests, func(test string) bool { return slices.Contains(skipped, test) })
		return nil
	}
	return j
}

func (r runner) wholeJob(ctx context.Context) *job {
	run := func(timeout time.Duration) error {
		out, err := r.run(ctx, ".", defaultSize, timeout)
		if err == nil && !bytes.Contains(out, []byte("--- PASS: ")) {
			return errSkipped
		}
		return err
	}
	return &job{name: r.folder + ", all tests", maxRuns: maxWholeRuns, run: run}
}

var cause = regexp.MustCompile(`(?m)^\s*(--- FAIL: |panic: |fatal error: |WARNING: DATA RACE).*`)

// run runs the tests that match a pattern once, and returns their output. After a failure, that is in a file.
func (r runner) run(ctx context.Context, pattern string, s size, timeout time.Duration) ([]byte, error) {
	command := r.command(ctx, r.binary, "-test.v", "-test.run="+pattern, "-test.timeout="+timeout.String())
	command.Env = append(command.Env, string(s))
	out, failure := command.CombinedOutput()
	if failure == nil {
		return out, nil
	}
	causes := cause.FindAll(out, maxCauses)
	if len(causes) == 1 && bytes.Contains(causes[0], []byte("panic: test timed out")) {
		failure = errTimedOut
	}
	log, err := r.keep(out)
	if err != nil {
		return nil, fmt.Errorf("failed: %w\n%s", errors.Join(failure, err), out)
	}
	return nil, fmt.Errorf("failed: %w; the output is in %s\n%s", failure, log, bytes.Join(causes, []byte("\n")))
}

// keep writes the output of a run into a new file, and returns its path.
func (r runner) keep(out []byte) (string, error) {
	file, err := os.CreateTemp(r.logs, "stress-"+filepath.Base(r.folder)+"-*.log")
	if err != nil {
		return "", err
	}
	_, err = file.Write(out)
	return file.Name(), errors.Join(err, file.Close())
}

func (r runner) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = r.folder
	command.Env = append(command.Environ(), "CGO_ENABLED=1", "TRELLIS_TEST_FULL=")
	command.WaitDelay = time.Minute // a child of the tests may keep their output open
	return command
}
