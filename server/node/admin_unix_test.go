//go:build unix

package node

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestAdminSocketMayHaveTheLongestPathOfTheSystem(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	dir = filepath.Join(dir, strings.Repeat("d", maxSocketPath-len(dir)-len("//s")))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "s")
	for _, state := range []string{"new", "stale"} {
		listener, err := listenOnSocketFile(path)
		if err != nil {
			t.Fatalf("%s: %v", state, err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: the socket is %v, %v", state, info, err)
		}
		if _, err := listenOnSocketFile(path); err == nil || !strings.Contains(err.Error(), "another server") {
			t.Errorf("%s: a second server gets %v", state, err)
		}
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatalf("%s: %v", state, err)
		}
		conn.Close()
		listener.Close()
	}
	if _, err := listenOnSocketFile(path + "s"); err == nil || !strings.Contains(err.Error(), "bytes") {
		t.Errorf("one byte more gets %v", err)
	}
}

func TestAdminSocketIsNeverAbstract(t *testing.T) {
	t.Chdir(t.TempDir())
	listener, err := listenOnSocketFile("@admin")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if info, err := os.Stat("@admin"); err != nil || info.Mode() != os.ModeSocket|0o600 {
		t.Errorf("the socket is %v, %v", info, err)
	}
}
