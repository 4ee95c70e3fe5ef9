package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	base     string
	all      bool
	list     bool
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
	flag.BoolVar(&o.list, "list", false, "only print the folder and name of each new or edited test")
	flag.IntVar(&o.busy, "busy", runtime.NumCPU(), "number of busy loops")
	flag.IntVar(&o.runs, "runs", 20, "runs of each changed test")
	flag.DurationVar(&o.duration, "time", 20*time.Second, "how long to repeat a whole package")
	flag.StringVar(&o.logs, "logs", os.TempDir(), "`folder` for the output of failed runs")
	flag.Parse()
	o.folders = flag.Args()
	if err := stress(o); err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func stress(o options) error {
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
	folders := slices.DeleteFunc(slices.Sorted(maps.Keys(selected)), o.excludes)
	if o.list {
		for _, folder := range folders {
			for _, test := range selected[folder].tests {
				fmt.Println(folder, test)
			}
		}
		return nil
	}
	fmt.Printf("%d packages to repeat; changes are those since %s\n", len(folders), o.base)
	var failed []string
	for _, folder := range folders {
		err := stressPackage(ctx, o, folder, selected[folder])
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted in %s; failed before: %s", folder, cmp.Or(strings.Join(failed, " "), "none"))
		}
		if err != nil {
			fmt.Printf("FAIL  %s: %v\n", folder, err)
			failed = append(failed, folder)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed in %s", strings.Join(failed, " "))
	}
	return nil
}

func (o options) excludes(folder string) bool {
	contains := func(parent string) bool { return strings.HasPrefix(folder+"/", path.Clean(parent)+"/") }
	return len(o.folders) > 0 && !slices.ContainsFunc(o.folders, contains)
}
