package gotool

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/gofrs/flock"
)

// Program is a main package that tests build.
type Program struct {
	Package string   // an import path, or a path relative to the module's root
	Source  string   // in place of Package: the text of the only file, which may import the module's packages
	Flags   []string // of go build
	Env     []string // further NAME=value pairs
}

// Guest returns the program as a WASM plugin. The module is the same in every checkout, so it is compiled once.
func (p Program) Guest() Program {
	p.Flags = []string{"-trimpath", "-buildmode=c-shared", "-ldflags=-s -w"}
	p.Env = []string{"GOOS=wasip1", "GOARCH=wasm", "GOFLAGS="}
	return p
}

// Build writes the program to a file. It keeps a copy in the user's cache folder, because go links nothing again that
// is up to date. Like [Command], it makes the cached result of the calling test depend on the sources.
func (p Program) Build(to string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	folder, err := p.cacheFolder(root)
	if err != nil {
		folder, err = os.MkdirTemp("", "program")
		if err != nil {
			return err
		}
		defer os.RemoveAll(folder)
	}
	lock := flock.New(filepath.Join(folder, "lock"))
	if err := lock.Lock(); err != nil {
		return err
	}
	defer lock.Unlock()
	kept := filepath.Join(folder, "program")
	if err := compileOnce(kept, func(path string) error { return p.compile(root, path) }); err != nil {
		return err
	}
	return copyProgram(kept, to)
}

// cacheFolder returns the folder in which all tests of a checkout keep the program.
func (p Program) cacheFolder(root string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", root, p))
	folder := filepath.Join(cache, "trellis-test", "programs", fmt.Sprintf("%x", sum[:8]))
	return folder, os.MkdirAll(folder, 0o755)
}

func (p Program) compile(root, path string) error {
	target := p.Package
	if p.Source != "" {
		target = filepath.Join(filepath.Dir(path), "main.go")
		if err := os.WriteFile(target, []byte(p.Source), 0o600); err != nil {
			return err
		}
	}
	args := append([]string{"build", "-o", path}, p.Flags...)
	build := Command(append(args, target)...)
	build.Dir = root
	build.Env = append(os.Environ(), p.Env...)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", target, err, out)
	}
	return nil
}

// compileOnce calls compile, unless a test has done so from the same sources and with the same settings. Even for a
// program that is up to date, go build takes seconds. The caller holds the program's lock.
func compileOnce(path string, compile func(path string) error) error {
	sources, err := fingerprint()
	if err != nil {
		return err
	}
	settings, err := buildSettings()
	if err != nil {
		return err
	}
	stampPath := path + ".stamp"
	stamp := fmt.Sprintln(runtime.Version(), settings, sources)
	found, _ := os.ReadFile(stampPath) // a missing stamp matches nothing
	if _, err := os.Stat(path); err == nil && string(found) == stamp {
		return nil
	}
	if err := os.WriteFile(stampPath, nil, 0o644); err != nil {
		return err
	}
	if err := compile(path); err != nil {
		return err
	}
	return os.WriteFile(stampPath, []byte(stamp), 0o644)
}

// buildSettings returns a digest of the go command's settings, whether from the environment or from its own file.
func buildSettings() (string, error) {
	out, err := exec.Command("go", "env", "-changed").Output()
	if err != nil {
		return "", fmt.Errorf("reading the settings of the go command: %w", err)
	}
	return fmt.Sprintf("%x", sha256.Sum256(out)), nil
}

func copyProgram(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may be running
		return err
	}
	// A process that is forked now would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
