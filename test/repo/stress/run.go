package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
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
		whole, err := r.wholeJob(ctx)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, whole)
	}
	return jobs, nil
}

// changedJob runs the named tests, each at the smallest size at which it is not skipped.
func (r runner) changedJob(ctx context.Context, tests []string) *job {
	run := func(tests []string, timeout time.Duration) ([]string, error) {
		skipped, err := r.run(ctx, tests, defaultSize, timeout)
		if err != nil || len(skipped) == 0 {
			return nil, err
		}
		return r.run(ctx, skipped, extendedSize, timeout)
	}
	name := r.folder + ", changed tests"
	return &job{name: name, changed: true, maxRuns: r.runs, tests: slices.Clone(tests), run: run}
}

// wholeJob runs all tests of the package. Their order is random, so a lack of time always leaves out other ones.
func (r runner) wholeJob(ctx context.Context) (*job, error) {
	out, err := r.command(ctx, r.binary, "-test.list=.").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("listing the tests of %s: %w\n%s", r.folder, err, out)
	}
	isOther := func(line string) bool { return !testName.MatchString(line) || strings.Contains(line, " ") }
	tests := slices.DeleteFunc(strings.Split(string(out), "\n"), isOther)
	rand.Shuffle(len(tests), func(a, b int) { tests[a], tests[b] = tests[b], tests[a] })
	run := func(tests []string, timeout time.Duration) ([]string, error) {
		return r.run(ctx, tests, defaultSize, timeout)
	}
	return &job{name: r.folder + ", all tests", maxRuns: maxWholeRuns, tests: tests, run: run}, nil
}

var cause = regexp.MustCompile(`(?m)^\s*(--- FAIL: |panic: |fatal error: |WARNING: DATA RACE).*`)

// run runs some tests once, and returns those that were skipped. After a failure, their output is in a file.
func (r runner) run(ctx context.Context, tests []string, s size, timeout time.Duration) (skipped []string, _ error) {
	pattern := "^(" + strings.Join(tests, "|") + ")$"
	command := r.command(ctx, r.binary, "-test.v", "-test.run="+pattern, "-test.timeout="+timeout.String())
	command.Env = append(command.Env, string(s))
	out, failure := command.CombinedOutput()
	if failure == nil {
		hasPassed := func(test string) bool { return bytes.Contains(out, []byte("--- PASS: "+test+" ")) }
		return slices.DeleteFunc(slices.Clone(tests), hasPassed), nil
	}
	causes := cause.FindAll(out, maxCauses)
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
