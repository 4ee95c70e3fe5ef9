package s3

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// dropFilePrivileges makes the modes of files apply to the test's goroutine, even as root.
func dropFilePrivileges(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var before [2]unix.CapUserData
	if err := unix.Capget(&header, &before[0]); err != nil {
		t.Fatal(err)
	}
	reduced := before
	reduced[0].Effective &^= 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH
	if err := unix.Capset(&header, &reduced[0]); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Capset(&header, &before[0]); err != nil {
			t.Error(err)
		}
	})
}

func TestAClosedHomeFolderIsSkippedButAnUnreadableFileIsNot(t *testing.T) {
	for name, c := range map[string]struct{ closed, named, key string }{
		"home":       {closed: ".", key: "machine"},
		".aws":       {closed: ".aws", key: "machine"},
		"file":       {closed: ".aws/config"},
		"named file": {closed: ".", named: "~/.aws/config"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.write(".aws/config", "[default]\n"+baseKeys)
			t.Setenv("AWS_CONFIG_FILE", c.named)
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", m.aws+"/machine")
			closed := filepath.Join(m.home, c.closed)
			if err := os.Chmod(closed, 0); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.Chmod(closed, 0o700) }) // the folder's removal reports a failure
			dropFilePrivileges(t)
			value, err := m.credentials().GetWithContext(nil)
			denied := err != nil && strings.Contains(err.Error(), "permission denied")
			if value.AccessKeyID != c.key || denied != (c.key == "") {
				t.Errorf("key %q and error %v", value.AccessKeyID, err)
			}
		})
	}
}
