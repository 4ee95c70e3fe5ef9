//go:build integration

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

const (
	installPage    = "docs/guides/daemon/install.md"
	releaseVersion = "1.2.0"
	hostSuffix     = "_" + releaseVersion + "_" + runtime.GOOS + "_" + runtime.GOARCH
)

// released is the release for the host platform, built once by the first test that needs it.
var released struct {
	once   sync.Once
	folder string
	err    error
}

// releaseFolder returns the folder with the files of the host platform's release.
func releaseFolder(t *testing.T) string {
	t.Helper()
	need(t, "git")
	released.once.Do(func() {
		if released.folder, released.err = os.MkdirTemp("", "trellis-release-"); released.err == nil {
			released.err = runRelease(top, "022", released.folder, "-version", releaseVersion, "-platforms", "host")
		}
	})
	if released.err != nil {
		t.Fatal(released.err)
	}
	return released.folder
}

// runRelease runs the release command in a checkout, under a umask.
func runRelease(checkout, umask, output string, flags ...string) error {
	const script = `umask "$0" && exec go run ./deploy/release "$@"`
	cmd := exec.Command("sh", append([]string{"-c", script, umask, "-o", output}, flags...)...)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building the release: %w\n%s", err, out)
	}
	return nil
}

// execute runs a program in a folder and returns its standard output. The program must succeed.
func execute(t *testing.T, folder, program string, args ...string) string {
	t.Helper()
	if filepath.Base(program) == program { // a path names what the test has built, which must exist
		need(t, program)
	}
	cmd := exec.Command(program, args...)
	cmd.Dir = folder
	out, err := cmd.Output()
	if exit, ok := err.(*exec.ExitError); ok {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// copyCheckout copies the files that git does not ignore, with new times, into a clone that has the same commit.
func copyCheckout(t *testing.T, folder string) {
	t.Helper()
	execute(t, top, "git", "clone", "--quiet", "--no-checkout", "--depth=1", "file://"+filepath.ToSlash(top), folder)
	execute(t, top, "sh", "-c", `umask 077 && git ls-files -z --cached --others --exclude-standard |
		tar -c --null --ignore-failed-read -T - | tar -x --touch --no-same-permissions -C "$0"`, folder)
}
