package file

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// BenchmarkColdScan reads ten million records that are not in the page cache.
func BenchmarkColdScan(b *testing.B) {
	dir, log := fill(b)
	scan(b, dir, log, func() {
		names, _ := filepath.Glob(filepath.Join(dir, segmentsDir, "*"))
		for _, name := range names {
			file, err := os.Open(name)
			if err != nil {
				b.Fatal(err)
			}
			if err := unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
				b.Error(err)
			}
			file.Close()
		}
	})
}
