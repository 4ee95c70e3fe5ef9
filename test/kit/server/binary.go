package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/testrun"
)

// BinaryVariable is the environment variable that names the program under test.
const BinaryVariable = "TRELLIS_TEST_BINARY"

const (
	shippedProgram   = "github.com/trellismq/trellis/cmd/trellis"
	replayingProgram = "github.com/trellismq/trellis/test/kit/server/replaying"
)

// built is the program made by this test run: at most one, whichever test asks first.
var built struct {
	replaying bool // see MainReplaying

	once sync.Once
	dir  string
	path string
	err  error
}

// Main runs the tests of a package and removes what Binary built. It is the body of TestMain:
//
//	func TestMain(m *testing.M) { os.Exit(server.Main(m)) }
func Main(m *testing.M) int {
	code := testrun.Main(m)
	if built.dir != "" {
		os.RemoveAll(built.dir)
	}
	return code
}

// Binary returns the path of the program under test, building it on the first call if the
// environment names none. Safe for concurrent use.
func Binary(tb testing.TB) string {
	tb.Helper()
	built.once.Do(func() {
		if named := os.Getenv(BinaryVariable); named != "" {
			built.path, built.err = exec.LookPath(named)
			return
		}
		built.path, built.err = build()
	})
	if built.err != nil {
		tb.Fatalf("no program to test: %v", built.err)
	}
	return built.path
}

// build makes the program in a temporary folder.
func build() (string, error) {
	dir, err := os.MkdirTemp("", "trellis-test-")
	if err != nil {
		return "", err
	}
	built.dir = dir
	path := filepath.Join(dir, "trellis")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	program := gotool.Program{Package: shippedProgram, Flags: append([]string{"-ldflags=-w"}, raceFlag...)}
	if built.replaying {
		program.Package = replayingProgram
	}
	return path, program.Build(path)
}
