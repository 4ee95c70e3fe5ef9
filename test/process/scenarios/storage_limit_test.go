//go:build integration

package scenarios

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// directorySize is the length of all files in a directory that may be changing.
func directorySize(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && !entry.IsDir() {
			total += info.Size()
		}
		return nil
	})
	return total
}

func TestStoreStaysWithinMaxFileAndItsOverhead(t *testing.T) {
	t.Parallel()
	const limit, overhead = 8 << 20, 16 << 20
	s := startStreamServer(t, server.Options{Dir: t.TempDir(), Config: "jetstream { store_dir: state, max_file: 8MB }"})
	stream := streamIn("ORDERS", "")
	stream.MaxBytes = limit - 1<<20
	s.fill(stream)
	payload := make([]byte, 64<<10)
	for range testsize.Pick(4, 60) {
		var last jetstream.PubAckFuture
		for range 300 { // more at once than the overhead
			var err error
			if last, err = s.js.PublishAsync("ORDERS", payload); err != nil {
				t.Fatal(err)
			}
		}
		select {
		case <-last.Ok():
		case err := <-last.Err():
			t.Fatal(err)
		}
		if size := directorySize(s.Path("state")); size > limit+overhead {
			t.Fatalf("the store takes %d bytes", size)
		}
	}
}
