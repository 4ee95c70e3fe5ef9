package diskspace

import (
	"syscall"
	"testing"
)

func TestSpaceIsCountedInFragments(t *testing.T) {
	t.Parallel()
	for name, fs := range map[string]syscall.Statfs_t{
		"ext4":                              {Bsize: 4096, Frsize: 4096, Blocks: 1024, Bavail: 256},
		"a shared folder of Docker Desktop": {Bsize: 1 << 20, Frsize: 4096, Blocks: 1024, Bavail: 256},
		"no size of fragments":              {Bsize: 4096, Blocks: 1024, Bavail: 256},
	} {
		if capacity, free := bytesOf(&fs); capacity != 4<<20 || free != 1<<20 {
			t.Errorf("%s: %d of %d bytes are free", name, free, capacity)
		}
	}
}
