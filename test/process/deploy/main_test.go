//go:build integration

package deploy

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) {
	testrun.KeepOnDisk() // when the unit stops, RemoveIPC deletes its user's files in /dev/shm
	// More machines at once would starve each other. A flag on the command line overrides this.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	code := server.Main(m)
	if made.folder != "" {
		os.RemoveAll(made.folder)
	}
	if released.folder != "" {
		os.RemoveAll(released.folder)
		os.RemoveAll(released.folder + "-newer")
	}
	os.Exit(code)
}

// top is the top folder of the repository.
var top = func() string {
	path, err := filepath.Abs(filepath.Join("..", "..", ".."))
	if err != nil {
		panic(err)
	}
	return path
}()

// enabled is the variable that switches on the tests that take long.
const enabled = "TRELLIS_DEPLOY"

// long skips a test that takes long unless it is asked for.
func long(t *testing.T) {
	t.Helper()
	if os.Getenv(enabled) == "" {
		t.Skipf("runs when %s is set", enabled)
	}
}

// need skips a test that lacks a program which its scripts or its machine run.
var need = installed.Need

// rootScript makes the file system of the image.
const rootScript = "deploy/container/root.sh"

// made is the file system of the image: made once, by whichever test asks first.
var made struct {
	once   sync.Once
	folder string
	out    []byte
	err    error
}

// imageRoot returns the folder with the file system of the image.
func imageRoot(t *testing.T) string {
	t.Helper()
	made.once.Do(func() {
		if made.folder, made.err = os.MkdirTemp("", "trellis-image-"); made.err != nil {
			return
		}
		if made.err = os.Chmod(made.folder, 0o755); made.err != nil {
			return
		}
		script := exec.Command(filepath.Join(top, rootScript), filepath.Join(made.folder, "root"))
		if os.Getenv(server.BinaryVariable) != "" {
			script.Args = append(script.Args, server.Binary(t))
		}
		made.out, made.err = script.CombinedOutput()
	})
	if made.err != nil {
		t.Fatalf("making the image: %v\n%s", made.err, made.out)
	}
	return filepath.Join(made.folder, "root")
}
