package installed

import (
	"os/exec"
	"testing"
)

// Command is exec.Command, but skips the test if the program is missing.
func Command(tb testing.TB, program string, args ...string) *exec.Cmd {
	tb.Helper()
	Need(tb, program)
	return exec.Command(program, args...)
}

// Need skips the test if one of the programs is missing. It is for programs that a script or another process starts.
func Need(tb testing.TB, programs ...string) {
	tb.Helper()
	for _, program := range programs {
		if !Has(tb, program) {
			tb.SkipNow()
		}
	}
}

// Has reports whether a program is installed, for a test that can make its other checks without it.
func Has(tb testing.TB, program string) bool {
	tb.Helper()
	_, err := exec.LookPath(program)
	if err != nil {
		tb.Logf("NOT TESTED: %s: %s is missing", tb.Name(), program)
	}
	return err == nil
}
