package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

const tablePath = ".ci/units"

var errUnitFailed = errors.New("a unit has failed")

func main() {
	r := &runner{output: os.Stdout}
	r.execute = r.executeScript
	flag.StringVar(&r.logs, "out", ".ci/out", "`folder` of the logs and the record")
	flag.StringVar(&r.commit, "commit", "", "the `commit` that is checked out")
	flag.StringVar(&r.tree, "tree", "", "git's `ID` of the working tree")
	flag.Parse()
	err := r.load(tablePath)
	if err == nil {
		err = r.run(flag.Args())
	}
	if errors.Is(err, errUnitFailed) {
		os.Exit(1)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "units:", err)
		os.Exit(2)
	}
}

// load reads the table and the record.
func (r *runner) load(table string) error {
	text, err := os.ReadFile(table)
	if err != nil {
		return err
	}
	r.units, err = parseTable(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", table, err)
	}
	r.record, err = readRecord(r.recordPath())
	return err
}

// run does what the arguments of .ci/run say.
func (r *runner) run(args []string) (err error) {
	switch {
	case slices.Equal(args, []string{"list"}):
		r.printList(r.units)
		return nil
	case len(args) == 0:
		err = r.gateCommand()
	case args[0] == string(full):
		err = r.fullCommand(args[1:])
	case args[0] == string(search):
		err = r.searchCommand(args[1:])
	default:
		err = r.namedCommand(args)
	}
	if err != nil {
		return err
	}
	failures := r.printVerdict()
	if failures > 0 {
		return errUnitFailed
	}
	return nil
}

func (r *runner) gateCommand() error {
	defer r.printTimes()
	return r.runEach(inTier(r.units, gate))
}

func (r *runner) namedCommand(names []string) error {
	units, err := named(r.units, names)
	if err != nil {
		return err
	}
	defer r.printTimes()
	return r.runEach(units)
}

func (r *runner) fullCommand(args []string) error {
	names, err := r.parseLimit(args)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("the full run takes no names; to run one unit: bash .ci/run %s", names[0])
	}
	if err := r.runEach(r.record.byUrgency(r.record.remaining(r.units, r.tree))); err != nil {
		return err
	}
	r.printTimes()
	r.printSearches()
	r.printRemaining()
	return nil
}

func (r *runner) searchCommand(args []string) error {
	names, err := r.parseLimit(args)
	if err != nil {
		return err
	}
	searches := inTier(r.units, search)
	if len(names) > 0 {
		searches, err = named(searches, names)
		if err != nil {
			return fmt.Errorf("among the searches, %w", err)
		}
	}
	if err := r.runSearches(searches); err != nil {
		return err
	}
	r.printTimes()
	r.printSearches()
	return nil
}

// parseLimit sets the deadline from the flag --for, and returns the arguments after it.
func (r *runner) parseLimit(args []string) ([]string, error) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Func("for", "start no unit after this time", func(text string) error {
		limit, err := time.ParseDuration(text)
		if err != nil || limit <= 0 {
			return errors.New("want a positive duration, such as 30m")
		}
		r.deadline = time.Now().Add(limit)
		return nil
	})
	err := flags.Parse(args)
	return flags.Args(), err
}
