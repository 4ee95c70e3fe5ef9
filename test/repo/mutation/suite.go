package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// suite is the compiled tests of one package, with the bugs of some packages.
type suite struct {
	program string
	tests   testRun
	reached string        // the folder with a file for each bug that the tests reach
	limit   time.Duration // after which a run counts as hanging
}

// newSuite compiles the tests of a package, and runs them without a bug. It marks the bugs that do not compile.
func newSuite(ctx context.Context, o options, tests testRun, planted []*target) (*suite, error) {
	folder, err := os.MkdirTemp(o.scratch, "suite")
	if err != nil {
		return nil, err
	}
	s := &suite{program: filepath.Join(folder, "tests.exe"), tests: tests, reached: filepath.Join(folder, "reached")}
	if err := s.compile(ctx, folder, planted); err != nil {
		return nil, err
	}
	if err := os.Mkdir(s.reached, 0o700); err != nil {
		return nil, err
	}
	began := time.Now()
	output, err := s.command(ctx, reachedVariable+"="+s.reached).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("the tests of %s fail without a bug: %w\n%s", tests.folder, err, output)
	}
	s.limit = 5*time.Since(began) + o.margin
	return s, nil
}

func (s *suite) compile(ctx context.Context, folder string, planted []*target) error {
	for {
		overlay, err := writeOverlay(folder, planted)
		if err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", s.program, "-overlay", overlay,
			"-vet=off", "-ldflags=-w")
		cmd.Dir = s.tests.folder
		output, err := cmd.CombinedOutput()
		if err == nil {
			return nil
		}
		blamed := blame(string(output), planted)
		if len(blamed) == 0 {
			return fmt.Errorf("compiling the tests in %s: %w\n%s", s.tests.folder, err, output)
		}
		for _, b := range blamed {
			b.outcome = notCompiled
		}
	}
}

var compilerError = regexp.MustCompile(`(?m)^(.+\.go):(\d+):`)

// blame returns the bugs on the lines that the compiler complains of.
func blame(output string, planted []*target) (blamed []*bug) {
	for _, match := range compilerError.FindAllStringSubmatch(output, -1) {
		line, _ := strconv.Atoi(match[2]) // the pattern admits only digits
		for i, p := range planted {
			for _, b := range p.bugs {
				name := filepath.Base(b.file)
				inFile := slices.Contains([]string{name, fmt.Sprint(i, "-", name)}, filepath.Base(match[1]))
				if inFile && b.firstLine <= line && line <= b.lastLine && b.outcome != notCompiled {
					blamed = append(blamed, b)
				}
			}
		}
	}
	return blamed
}

// command returns a run of the tests. The caller's environment sets neither their size nor their seeds.
func (s *suite) command(ctx context.Context, variable string) *exec.Cmd {
	arguments := []string{s.program, "-test.failfast", "-test.timeout=10m"}
	variables := []string{variable, "RAPID_SHRINKTIME=1ms"}
	if s.tests.conformance {
		arguments = append(arguments, "-test.run=^TestConformance$")
		variables = append(variables, "TRELLIS_TEST_EXTENDED=1")
	}
	if runtime.GOOS == "linux" {
		arguments = append([]string{"/bin/sh", "-c", `ulimit -d 4194304; exec "$0" "$@"`}, arguments...)
	}
	cmd := exec.CommandContext(ctx, arguments[0], arguments[1:]...)
	cmd.Dir = s.tests.folder
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "TRELLIS_") || strings.HasPrefix(entry, "RAPID_")
	})
	cmd.Env = append(cmd.Env, variables...)
	return cmd
}

// try runs the tests with one bug.
func (s *suite) try(ctx context.Context, b *bug) (outcome, error) {
	if _, err := os.Stat(filepath.Join(s.reached, strconv.Itoa(b.id))); errors.Is(err, os.ErrNotExist) {
		return notReached, nil
	}
	limited, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	err := s.command(limited, fmt.Sprint(bugVariable, "=", b.id)).Run()
	_, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return survived, nil
	case ctx.Err() != nil, !failed:
		return notReached, fmt.Errorf("running the tests in %s: %w", s.tests.folder, err)
	case limited.Err() != nil:
		return timedOut, nil
	}
	return found, nil
}
