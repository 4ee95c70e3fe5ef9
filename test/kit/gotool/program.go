package gotool

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
// is up to date. It makes the cached result of the calling test depend on the program's sources.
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
	if err := p.update(root, kept); err != nil {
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

// update compiles the program into a file of its cache folder, unless that is up to date.
func (p Program) update(root, path string) error {
	target := p.Package
	if p.Source != "" {
		target = filepath.Join(filepath.Dir(path), "main.go")
		if err := os.WriteFile(target, []byte(p.Source), 0o600); err != nil {
			return err
		}
	}
	list := func() ([]string, error) {
		packages, err := p.run(root, target, "list", "-deps", "-json="+listedFields)
		if err != nil {
			return nil, err
		}
		return sourcePaths(root, packages)
	}
	return compileOnce(path, list, func() error {
		_, err := p.run(root, target, "build", "-o", path)
		return err
	})
}

// run runs the go command on a target with the program's settings, and returns its standard output.
func (p Program) run(root, target string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	command := exec.Command("go", slices.Concat(args, p.Flags, []string{target})...)
	command.Dir = root
	command.Env = append(command.Environ(), p.Env...)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("building %s: %w\n%s", target, err, &stderr)
	}
	return out, nil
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
