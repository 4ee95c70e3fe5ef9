package engine

import (
	"flag"
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	if testsize.ForRace(false, true) { // random histories are sequential, so the race detector needs few
		if err := flag.Set("rapid.checks", "20"); err != nil {
			panic(err)
		}
	}
	os.Exit(testrun.Main(m))
}
