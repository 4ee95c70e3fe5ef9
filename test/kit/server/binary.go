package server

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/gofrs/flock"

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

// build makes the program where the next package finds it, since go links nothing again that is up to date, and gives this
// run a link to it that stays when the program is made anew.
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
	shared, err := sharedPath()
	if err != nil {
		return path, compile(path)
	}
	lock := flock.New(shared + ".lock")
	if err := lock.Lock(); err != nil {
		return "", err
	}
	defer lock.Unlock()
	if err := compile(shared); err != nil {
		return "", err
	}
	if os.Link(shared, path) == nil {
		return path, nil
	}
	text, err := os.ReadFile(shared) // it is on another file system
	if err != nil {
		return "", err
	}
	// A process that is forked now would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return path, os.WriteFile(path, text, 0o755)
}

// sharedPath is where all tests of this checkout have the program, beside what else go keeps for its user.
func sharedPath() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	root, err := gotool.ModuleRoot()
	if err != nil {
		return "", err
	}
	folder := filepath.Join(cache, "trellis-test")
	sum := sha256.Sum256(fmt.Append(nil, root, built.replaying))
	return filepath.Join(folder, fmt.Sprintf("%x%s", sum[:8], strings.Join(raceFlag, ""))), os.MkdirAll(folder, 0o755)
}

func compile(path string) error {
	args := append([]string{"build", "-ldflags=-w", "-o", path}, raceFlag...)
	program := shippedProgram
	if built.replaying {
		program = replayingProgram
	}
	if out, err := gotool.Command(append(args, program)...).CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", program, err, out)
	}
	return nil
}
