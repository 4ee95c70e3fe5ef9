package server

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// BinaryVariable is the environment variable that names the program under test.
const BinaryVariable = "TRELLIS_TEST_BINARY"

const (
	shippedProgram   = "github.com/trellismq/trellis/cmd/trellis"
	coreProgram      = "github.com/trellismq/trellis/cmd/trellis-core"
	replayingProgram = "github.com/trellismq/trellis/test/kit/server/replaying"
)

// programFolder is the temporary folder as it was before testrun.Main moved it to memory. A program starts faster from
// a disk's page cache, which Linux maps in larger pieces.
var programFolder = os.TempDir()

// built is the program made by this test run: at most one, whichever test asks first.
var built struct {
	program string // its package, unless that is shippedProgram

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

// MainOfShortRuns is [Main] for tests that run the program hundreds of times, and do not measure its memory. Collecting
// garbage during the start would add a fifth to the cost of each run.
func MainOfShortRuns(m *testing.M) int {
	if os.Getenv("GOGC") == "" {
		_ = os.Setenv("GOGC", "400") // a failure costs only time
	}
	return Main(m)
}

// MainOfCore is [Main] for tests that need no module. At the default size, the program under test is trellis-core,
// which starts in a third of the time.
func MainOfCore(m *testing.M) int {
	if !testsize.Full() {
		built.program = coreProgram
	}
	return Main(m)
}

// WithModules returns the path of a program that has the built-in modules, also under [MainOfCore].
func WithModules(tb testing.TB) string {
	tb.Helper()
	if built.program == coreProgram && os.Getenv(BinaryVariable) == "" {
		return Build(tb, shippedProgram)
	}
	return Binary(tb)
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
	dir, err := os.MkdirTemp(programFolder, "trellis-test-")
	if err != nil {
		return "", err
	}
	built.dir = dir
	return buildInto(dir, "trellis", cmp.Or(built.program, shippedProgram))
}

// Build makes another main package of the module in the way of the program under test, and returns its path. The file
// is removed with the test.
func Build(tb testing.TB, pkg string) string {
	tb.Helper()
	path, err := buildInto(tb.TempDir(), filepath.Base(pkg), pkg)
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

func buildInto(dir, name, pkg string) (string, error) {
	path := filepath.Join(dir, name)
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	program := gotool.Program{Package: pkg, Flags: append([]string{"-ldflags=-w"}, raceFlag...)}
	return path, program.Build(path)
}
