package wasm

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental/sys"
)

func TestOpenFilesAreBounded(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	d := newFolder(root)
	for range 2 { // those that were closed do not count
		var files []sys.File
		for range maxOpenFiles + 1 {
			if f, errno := d.OpenFile("f", sys.O_CREAT|sys.O_RDWR, 0); errno == 0 {
				files = append(files, f)
			}
		}
		if len(files) != maxOpenFiles {
			t.Errorf("%d files are open", len(files))
		}
		for _, f := range files {
			f.Close()
		}
	}
}

func TestFileCallsEndAtTheDeadline(t *testing.T) {
	// A module that calls fd_close(9) when it starts.
	const module = "\x00asm\x01\x00\x00\x00" + "\x01\x09\x02\x60\x01\x7f\x01\x7f\x60\x00\x00" +
		"\x02\x23\x01\x16wasi_snapshot_preview1\x08fd_close\x00\x00" + "\x03\x02\x01\x01" + "\x08\x01\x01" + "\x0a\x09\x01\x07\x00\x41\x09\x10\x00\x1a\x0b"
	g := &guest{limits: limitsOf(nil), grants: grants{files: fileGrant{folder: "."}}}
	g.meteredBytes = &meteredBytes{metered: []byte(module)}
	p, err := g.compile(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer p.close(t.Context())
	late := context.WithValue(t.Context(), instanceKey{}, &instance{program: p, deadline: time.Unix(1, 0)})
	if _, err := p.runtime.InstantiateModule(late, p.module, wazero.NewModuleConfig()); !errors.Is(err, ErrTime) {
		t.Errorf("a call after the deadline: %v", err)
	}
}

func TestGuestCannotChangeModesOrTimesOrUseLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "f"), nil, 0o600))
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()
	d := newFolder(root)
	_, readlink := d.Readlink("f")
	for _, errno := range []sys.Errno{
		d.Chmod("f", 0o777), d.Utimens("f", 1, 1), d.Link("f", "g"), d.Symlink("f", "g"), readlink,
	} {
		want(t, "errno", errno, sys.ENOSYS)
	}
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "out")); err != nil {
		t.Skipf("no links: %v", err)
	}
	_, stat := d.Lstat("out")
	_, open := d.OpenFile("out/new", sys.O_CREAT|sys.O_RDWR, 0)
	for _, errno := range []sys.Errno{
		stat, open, d.Mkdir("out/d", 0), d.Rmdir("out"), d.Unlink("out/f"), d.Rename("f", "out/f"),
	} {
		want(t, "errno outside", errno, sys.EPERM)
	}
}

func TestSingleFileThatHasBecomeAFolderIsRefused(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	must(t, os.WriteFile(path, nil, 0o600))
	s, err := newSingles([]string{path})
	must(t, err)
	must(t, os.Remove(path))
	_, err = s.Open(path)
	want(t, "is missing", errors.Is(err, os.ErrNotExist), true)
	must(t, os.Mkdir(path, 0o700))
	_, err = s.Open(path)
	want(t, "error", err, os.ErrPermission)
}
