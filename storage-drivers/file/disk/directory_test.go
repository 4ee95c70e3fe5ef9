package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"testing"
)

func directory(t *testing.T) *Directory {
	t.Helper()
	d, err := At(t.TempDir() + "/store")
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDirectoryFiles(t *testing.T) {
	d := directory(t)
	if _, err := d.Open("sub/a", Create); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without its directory: %v", err)
	}
	for range 2 {
		if err := d.MakeDir("sub"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := d.Open("sub/a", Existing); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
	file, err := d.Open("sub/a", Create)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte("hello"), 3); err != nil {
		t.Fatal(err)
	}
	if size, err := file.Size(); size != 8 || err != nil {
		t.Errorf("%d bytes, %v", size, err)
	}
	checkReads(t, file)
	if err := errors.Join(file.Sync(), d.SyncDir("sub"), d.SyncDir(""), file.Close()); err != nil {
		t.Fatal(err)
	}
	if err := d.Rename("sub/a", "sub/b"); err != nil {
		t.Fatal(err)
	}
	if list, err := d.List("sub"); err != nil || len(list) != 1 || list[0] != (Entry{Name: "b", Size: 8}) {
		t.Errorf("listing: %v, %v", list, err)
	}
	if list, err := d.List(""); err != nil || len(list) != 1 || list[0] != (Entry{Name: "sub", Dir: true}) {
		t.Errorf("listing: %v, %v", list, err)
	}
	if file, err = d.Open("sub/b", ReadOnly); err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte("x"), 0); err == nil {
		t.Error("a file opened for reading was written")
	}
	if err := errors.Join(file.Close(), d.Remove("sub/b"), d.Remove("sub")); err != nil {
		t.Error(err)
	}
}

// checkReads reads parts of a file of three zeros and "hello", and beyond its end.
func checkReads(t *testing.T, file File) {
	t.Helper()
	for _, c := range []struct {
		off  int64
		size int
		want string
		err  error
	}{{3, 5, "hello", nil}, {2, 2, "\x00h", nil}, {6, 9, "lo", io.EOF}, {8, 1, "", io.EOF}, {6, 0, "", nil}} {
		got := make([]byte, c.size)
		if n, err := file.ReadAt(got, c.off); string(got[:n]) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%d bytes from %d on: %q, %v", c.size, c.off, got[:n], err)
		}
	}
}

func TestDirectoryLock(t *testing.T) {
	d := directory(t)
	unlock, err := d.Lock("lock")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Lock("lock"); !errors.Is(err, ErrLocked) {
		t.Errorf("a second lock: %v", err)
	}
	if err := unlock(); err != nil {
		t.Fatal(err)
	}
	if unlock, err = d.Lock("lock"); err != nil {
		t.Fatal(err)
	}
	if err := unlock(); err != nil {
		t.Error(err)
	}
}

func TestFull(t *testing.T) {
	if !Full(fmt.Errorf("writing: %w", syscall.ENOSPC)) || Full(syscall.EIO) || Full(nil) {
		t.Error("only a full disk is full")
	}
}
