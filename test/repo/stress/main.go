package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	base     string
	all      bool
	busy     int
	runs     int
	duration time.Duration
	logs     string
	folders  []string
}

func main() {
	var o options
	flag.StringVar(&o.base, "base", "HEAD", "the `commit` that the change starts from")
	flag.BoolVar(&o.all, "all", false, "also repeat every package that runs in real time")
	flag.IntVar(&o.busy, "busy", runtime.NumCPU(), "number of busy loops")
	flag.IntVar(&o.runs, "runs", 20, "most runs of each changed test")
	flag.DurationVar(&o.duration, "for", 10*time.Minute,
		"how long to run tests, after compiling them; changed tests run once in any case")
	flag.StringVar(&o.logs, "logs", os.TempDir(), "`folder` for the output of failed runs")
	flag.Parse()
	o.folders = flag.Args()
	if err := stress(o); err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func stress(o options) error {
	if o.duration <= 0 {
		return errors.New("-for needs a positive duration, such as 10m")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	selected, err := changedTests(".", o.base)
	if err != nil {
		return err
	}
	if o.all {
		if err := selected.addRealTime("."); err != nil {
			return err
		}
	}
	maps.DeleteFunc(selected, func(folder string, _ target) bool { return o.excludes(folder) })
	fmt.Printf("%d packages to repeat; changes are those since %s\n", len(selected), o.base)
	jobs, err := stressPackages(ctx, o, selected)
	if err != nil {
		return err
	}
	failures := report(os.Stdout, jobs)
	if failures > 0 {
		return fmt.Errorf("%d of %d failed", failures, len(jobs))
	}
	return nil
}

func stressPackages(ctx context.Context, o options, selected selection) (jobs []*job, err error) {
	scratch, err := os.MkdirTemp("", "stress")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	for i, folder := range slices.Sorted(maps.Keys(selected)) {
		r := runner{options: o, folder: folder, binary: filepath.Join(scratch, fmt.Sprint(i, ".test"))}
		compiled, err := r.compile(ctx, selected[folder])
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, compiled...)
	}

	fmt.Println("compiled; running for", o.duration)
	deadline := time.Now().Add(o.duration)
	runChangedOnce(jobs)
	busy, stop := context.WithCancel(ctx)
	defer stop()
	for range o.busy {
		go spin(busy)
	}
	repeatInTurn(jobs, deadline)
	return jobs, nil
}

func spin(ctx context.Context) {
	for ctx.Err() == nil {
	}
}

func (o options) excludes(folder string) bool {
	contains := func(parent string) bool { return strings.HasPrefix(folder+"/", path.Clean(parent)+"/") }
	return len(o.folders) > 0 && !slices.ContainsFunc(o.folders, contains)
}
