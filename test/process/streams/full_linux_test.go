//go:build integration

package streams

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/web"
)

// Streams that may have more than the disk has leave enough of it to be purged and deleted.
func TestStreamThatFillsTheDiskCanBeRemoved(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
		t.Skipf("NOT TESTED: a file system cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	s, c := start(t, fmt.Sprintf(`http: "127.0.0.1:-1", jetstream { store_dir: %q, max_file: 1GB }`, dir))
	site := web.Of(s, t)
	c.create("S", "")
	body := strings.Repeat("x", 32<<10)
	// What is being written counts twice for a moment, so that a first refusal need not last.
	for sent := 0; site.Request(http.MethodGet, "/healthz").Status == http.StatusOK; sent++ {
		if sent == 1000 {
			t.Fatal("healthy after twice of what the disk holds")
		}
		c.publish("S", body)
	}
	ack := c.publish("S", body)
	for ack.get("error") == "" {
		ack = c.publish("S", body)
	}
	ack.isError(10077, "no space left for the store: the remaining space is reserved for deletions")
	s.WaitFor("Storage is nearly full")
	c.done("STREAM.INFO.S", "")
	c.done("STREAM.PURGE.S", `{"keep":1}`)
	c.done("STREAM.DELETE.S", "")
}
