//go:build unix

package admin

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestDefaultSocketGoesOnlyIntoAPrivateFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(os.Mkdir(in("open"), 0o700), os.Chmod(in("open"), 0o711),
		os.Mkdir(in("target"), 0o700), os.Symlink("target", in("link")))
	if err != nil {
		t.Fatal(err)
	}
	var chosen string
	listen := func(path string) error {
		chosen = filepath.Dir(path)
		return nil
	}
	unfit := []string{in("open"), in("link"), in("absent/below")}
	if err := listenIn(unfit, "a.conf", listen); err == nil || !strings.Contains(err.Error(), "open to other users") {
		t.Errorf("it has chosen %q: %v", chosen, err)
	}
	if err := listenIn(append(unfit, in("new")), "a.conf", listen); err != nil || chosen != in("new") {
		t.Errorf("it has chosen %q: %v", chosen, err)
	}
	if checkPrivate(in("new"), os.Geteuid()+1) == nil {
		t.Error("the folder passes for another user's")
	}
}

func TestOnlyOldSocketsWithoutAServerAreRemoved(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	for _, c := range []struct {
		name           string
		age            time.Duration
		killed, remove bool
	}{
		{"1-a-a-A.sock", time.Hour, true, true},
		{"2-a-a-A.sock", time.Hour, false, false},
		{"3-a-a-A.sock", -time.Hour, true, false},
		{"other.sock", time.Hour, true, false},
	} {
		path := filepath.Join(dir, c.name)
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
		if err := errors.Join(err, os.Chtimes(path, time.Time{}, time.Now().Add(-c.age))); err != nil {
			t.Fatal(err)
		}
		listener.SetUnlinkOnClose(false)
		if c.killed {
			listener.Close()
		}
		removeStale(dir)
		if _, err := os.Lstat(path); (err != nil) != c.remove {
			t.Errorf("%+v: %v", c, err)
		}
		listener.Close()
	}
}
