//go:build integration

package streams

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/server"
)

// holds reports whether some file below a folder contains a text.
func holds(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		found = found || bytes.Contains(content, []byte(text))
		return err
	}))
	return found
}

func TestSealing(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	dir := t.TempDir()
	// with runs a server that has a key, or none, for what is to be done.
	with := func(t *testing.T, settings string, do func(*client)) {
		t.Helper()
		s := server.Start(t, server.Options{Config: "jetstream { store_dir: data, " + settings + " }", Dir: dir})
		do(connect(t, s, ""))
		s.Stop()
	}
	there := func(c *client) { c.done("STREAM.MSG.GET.HIDDEN", `{"seq":1}`).has("message/subject", "secret.place") }
	gone := func(c *client) { c.refused("STREAM.INFO.HIDDEN", "", 10059, "") }
	t.Run("spec 05 #136 encrypted store is unreadable without its key", func(t *testing.T) {
		with(t, "key: one", func(c *client) {
			c.create("HIDDEN", `"subjects":["secret.place"]`)
			c.stored("secret.place", "treasure", "Where: island")
		})
		for _, text := range []string{"HIDDEN", "secret.place", "treasure", "island"} {
			if holds(t, filepath.Join(dir, "data"), text) {
				t.Errorf("%q can be read in the store", text)
			}
		}
		with(t, "key: other", gone)
		with(t, "strict: true", gone)
		with(t, "key: one", there)
	})
	t.Run("spec 05 #137 key and cipher rotation keep streams readable", func(t *testing.T) {
		with(t, "key: two, prev_key: one, cipher: aes", func(c *client) {
			there(c)
			c.stored("secret.place", "more")
		})
		with(t, "key: two, cipher: aes", there)
		with(t, "key: one", gone)
	})
}

func TestSyncInterval(t *testing.T) {
	t.Parallel()
	s, c := start(t, "jetstream { store_dir: data, sync_interval: 30s }")
	s.WaitForAt("WRN", "Streams are synced to disk only every 30s")
	c.create("S", "")
	c.stored("S", "x")
}
