package testrun

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/ballast"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// parallel is the default of -parallel. Go's own default, the number of processors, suits only tests that compute.
// The race detector makes servers compute so much more that 16 of them would miss their timeouts.
var parallel = testsize.ForRace("16", "6")

// Main runs the tests of a package, many at a time, and returns the exit code:
//
//	func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }
func Main(m *testing.M) int {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen {
		if err := flag.Set("test.parallel", parallel); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	// A child process that is built with the race detector would otherwise sleep for a second when it exits.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if flag.Lookup("test.bench").Value.String() == "" {
		ballast.Keep()
	}
	return InMemory(m.Run)
}
