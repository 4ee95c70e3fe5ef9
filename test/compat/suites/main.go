// Suites runs the tests that published NATS clients ship with themselves against trellis. The README beside it says how, and what came of it.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// binaryVariable names the program under test, here as for all tests of trellis.
const binaryVariable = "TRELLIS_TEST_BINARY"

// suite runs the tests of one client in an empty folder and reports whether those that should pass did.
type suite func(folder, run string, packages []string) (bool, error)

var suites = map[string]suite{"natsgo": natsGo, "asyncnats": asyncNats, "natspy": natsPy}

func main() {
	run := flag.String("run", "", "run only tests whose names match this `expression`")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run . [-run EXPRESSION] SUITE [PACKAGE...]\n\nSUITE is natsgo, asyncnats or natspy; each PACKAGE is a folder or a file of its tests, as the README shows; default: all.")
		flag.PrintDefaults()
	}
	flag.Parse()
	chosen := suites[flag.Arg(0)]
	if chosen == nil {
		flag.Usage()
		os.Exit(2)
	}
	passed, err := inFolder(func(folder string) (bool, error) { return chosen(folder, *run, flag.Args()[1:]) })
	if err != nil {
		fmt.Fprintln(os.Stderr, "suites:", err)
	}
	if !passed || err != nil {
		os.Exit(1)
	}
}

// inFolder gives a suite a folder that is removed behind it, and the program, built anew unless the environment names one.
func inFolder(work func(folder string) (bool, error)) (bool, error) {
	folder, err := os.MkdirTemp("", "trellis-suites-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(folder)
	if os.Getenv(binaryVariable) == "" {
		program := filepath.Join(folder, "trellis")
		if err := command("../../..", "go", "build", "-o", program, "./cmd/trellis").Run(); err != nil {
			return false, fmt.Errorf("building trellis: %w", err)
		}
		if err := os.Setenv(binaryVariable, program); err != nil {
			return false, err
		}
	}
	return work(folder)
}

// command prepares a program that runs in a folder and shows what it says.
func command(folder, name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir, c.Stdout, c.Stderr = folder, os.Stdout, os.Stderr
	return c
}
