//go:build integration

package examples

import (
	"os"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

const (
	top     = ".." // the top folder of the repository, in which the examples are run
	timeout = 30 * time.Second
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// build returns the program of an example. Programs are kept between runs, whereas a test beside each example would
// link the whole server every time.
func build(t *testing.T, example string) string {
	t.Helper()
	return server.Build(t, "./examples/"+example)
}
