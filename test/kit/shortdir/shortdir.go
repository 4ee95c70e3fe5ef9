package shortdir

import (
	"os"
	"testing"
)

// New is tb.TempDir with a name of at most ten bytes.
func New(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("removing a temporary folder: %v", err)
		}
	})
	return dir
}
