package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

type options struct {
	seed     uint64
	bugs     int
	floor    int
	then     []testRun
	margin   time.Duration
	packages []string
	scratch  string // a folder for overlays and programs
}

// testRun names the tests of a package that the survivors meet.
type testRun struct {
	folder      string
	conformance bool // only TestConformance, as an extended test
}

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 1, "chooses the bugs")
	flag.IntVar(&o.bugs, "bugs", 10, "number of bugs in each package")
	flag.IntVar(&o.floor, "floor", 0, "fail if less than this `percentage` of the bugs is found")
	then := func(conformance bool) func(string) error {
		return func(folder string) error {
			o.then = append(o.then, testRun{folder, conformance})
			return nil
		}
	}
	flag.Func("then", "the `folder` of a package whose tests run for the survivors; may be repeated", then(false))
	flag.Func("then-conformance", "like -then, but runs only the extended TestConformance in the `folder`", then(true))
	flag.DurationVar(&o.margin, "margin", 30*time.Second, "tests hang after this plus five times their usual time")
	flag.Parse()
	o.packages = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := mutate(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutation:", err)
		os.Exit(1)
	}
}

func mutate(ctx context.Context, o options, w io.Writer) error {
	if len(o.packages) == 0 || o.bugs < 1 {
		return errors.New("name the folder of at least one package, and give -bugs a positive number")
	}
	targets, err := chooseBugs(ctx, o)
	if err != nil {
		return err
	}
	o.scratch, err = os.MkdirTemp("", "mutation")
	if err != nil {
		return err
	}
	defer os.RemoveAll(o.scratch)
	for _, p := range targets {
		fmt.Fprintf(w, "testing %d bugs of seed %d in %s\n", len(p.bugs), o.seed, p.argument)
		if err := trySurvivors(ctx, o, testRun{folder: p.Dir}, []*target{p}); err != nil {
			return err
		}
	}
	for _, tests := range o.then {
		fmt.Fprintln(w, "testing the survivors in", tests.folder)
		if err := trySurvivors(ctx, o, tests, targets); err != nil {
			return err
		}
	}
	percent := report(w, targets)
	if percent < o.floor {
		return fmt.Errorf("the tests found %d %% of the bugs, and the floor is %d %%", percent, o.floor)
	}
	return nil
}

// target is a package with its bugs. go list sets the exported fields.
type target struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	argument              string
	bugs                  []*bug
}

func load(ctx context.Context, folder string) (*target, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-json=ImportPath,Name,Dir,GoFiles")
	cmd.Dir = folder
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the package in %s: %w", folder, err)
	}
	p := &target{argument: filepath.ToSlash(filepath.Clean(folder))}
	return p, json.Unmarshal(output, p)
}

func chooseBugs(ctx context.Context, o options) (targets []*target, _ error) {
	lastID := 0
	for _, folder := range o.packages {
		p, err := load(ctx, folder)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(targets, func(other *target) bool { return other.Dir == p.Dir }) {
			return nil, fmt.Errorf("the package in %s is named twice", folder)
		}
		possible, err := p.possibleBugs()
		if err != nil {
			return nil, err
		}
		p.bugs = choose(possible, o.bugs, o.seed, p.ImportPath)
		for _, b := range p.bugs {
			lastID++
			b.id = lastID
		}
		targets = append(targets, p)
	}
	return targets, nil
}

func (p *target) possibleBugs() (possible []*bug, _ error) {
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		source, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		bugs, err := possibleBugs(path, source)
		if err != nil {
			return nil, err
		}
		possible = append(possible, bugs...)
	}
	return possible, nil
}

// trySurvivors runs the tests of one package for each bug in some packages that has not been found yet.
func trySurvivors(ctx context.Context, o options, tests testRun, planted []*target) error {
	s, err := newSuite(ctx, o, tests, planted)
	if err != nil {
		return err
	}
	for _, p := range planted {
		for _, b := range p.bugs {
			if !b.outcome.isSurvivor() {
				continue
			}
			result, err := s.try(ctx, b)
			if err != nil {
				return err
			}
			b.outcome = max(b.outcome, result)
		}
	}
	return nil
}
