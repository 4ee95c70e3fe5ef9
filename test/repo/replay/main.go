package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
)

type options struct {
	first, count   uint64
	twice, verbose bool
}

func main() {
	var o options
	var s simulation
	flag.Uint64Var(&o.first, "seed", fromEnvironment("TRELLIS_SIMULATION_FIRST_SEED", 0), "the first seed")
	flag.Uint64Var(&o.count, "seeds", fromEnvironment("TRELLIS_SIMULATION_SEEDS", 1), "the number of seeds")
	flag.StringVar(&s.test, "test", "TestSimulation", "the `name` of the test")
	flag.BoolVar(&o.twice, "twice", false, "run each seed twice, and compare the journals")
	flag.BoolVar(&o.verbose, "v", false, "also print the journals of seeds that pass")
	flag.Parse()
	if flag.NArg() != 1 || o.count == 0 {
		exitOn(errors.New("want the folder of one package after the flags, and at least one seed"))
	}
	s.folder = flag.Arg(0)
	exitOn(replay(&s, o))
}

func fromEnvironment(name string, otherwise uint64) uint64 {
	if os.Getenv(name) == "" {
		return otherwise
	}
	number, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	if err != nil {
		exitOn(fmt.Errorf("%s: %w", name, err))
	}
	return number
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func replay(s *simulation, o options) error {
	scratch, err := os.MkdirTemp("", "replay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	installed, err := installedToolchain()
	if err != nil {
		return err
	}
	if err := s.compile(installed, scratch); err != nil {
		return err
	}
	var failed []uint64
	for i := range o.count {
		seed := o.first + i
		err := o.runSeed(s, seed)
		if errors.Is(err, context.Canceled) {
			return fmt.Errorf("interrupted in seed %d; failed before: %v", seed, failed)
		}
		if err != nil {
			fmt.Printf("FAIL  seed %d: %v\n", seed, err)
			failed = append(failed, seed)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("these seeds have failed: %v", failed)
	}
	return nil
}

func (o options) runSeed(s *simulation, seed uint64) error {
	journal, err := s.run(seed)
	if err != nil || o.verbose {
		fmt.Print(journal)
	}
	if err != nil {
		return err
	}
	if !o.twice || !s.repeatable {
		fmt.Printf("ok    seed %d\n", seed)
		return nil
	}
	again, err := s.run(seed)
	if err := errors.Join(err, compareJournals(journal, again)); err != nil {
		return err
	}
	fmt.Printf("ok    seed %d: the same %d bytes twice\n", seed, len(journal))
	return nil
}
