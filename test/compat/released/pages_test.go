//go:build integration

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// firstPagesFormat is the first format that has a fixture with index pages.
const firstPagesFormat = 4

const pagesConfig = `jetstream { store_dir: state }
storage { main { driver: file, dir: main, journal_size: 1MB, reserve: 0 } }
accounts { shop { jetstream: enabled, users: [{ user: shop, password: p }] } }
`

// pagedMessages is enough for a stop to write an extent of several pages.
const pagedMessages = 33_000

func pagesFixturePath(format string) string { return archive.Path(format, "pages", clean) }

func stopCleanly(t *testing.T, s *server.Server) {
	t.Helper()
	if code := s.Stop(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, s.Stderr())
	}
}

// writePagesFixture leaves a stream with pages that were written with and without a gap, and have lost messages since.
func writePagesFixture(t *testing.T, format string) {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "server.conf"), []byte(pagesConfig), 0o600))
	s := startIn(t, dir)
	c := connect(t, s, "shop")
	c.api("STREAM.CREATE.LONG", `{"name":"LONG","subjects":["n.*"]}`)
	for seq := 1; seq < pagedMessages; seq++ {
		check(t, c.nc.Publish(fmt.Sprint("n.", seq%10), nil))
	}
	c.publish("n.0", "last")
	c.api("STREAM.MSG.DELETE.LONG", `{"seq":1003,"no_erase":true}`)
	stopCleanly(t, s)

	s = startIn(t, dir)
	c = connect(t, s, "shop")
	c.api("STREAM.MSG.DELETE.LONG", `{"seq":10003,"no_erase":true}`)
	c.api("STREAM.PURGE.LONG", `{"seq":11}`)
	stopCleanly(t, s)
	archive.Pack(t, dir, pagesFixturePath(format))
}

// checkPagesFixture finds old messages through the stored pages, before and after a change and a restart.
func checkPagesFixture(t *testing.T, format string) {
	dir := archive.Unpack(t, pagesFixturePath(format))
	for removed := range uint64(2) {
		s := startIn(t, dir)
		c := connect(t, s, "shop")
		if got := c.stream("LONG").CachedInfo().State; got.Msgs != pagedMessages-12-removed || got.FirstSeq != 11 {
			t.Errorf("the stream is %+v", got)
		}
		for from, want := range map[int]uint64{1: 13, 1000: 1013, 10_000: 10_013 + 10*removed, 16_500: 16_503} {
			found := c.api("STREAM.MSG.GET.LONG", fmt.Sprintf(`{"seq":%d,"next_by_subj":"n.3"}`, from))
			if got := found["message"].(map[string]any)["seq"]; fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the next message from %d is %v, want %d", from, got, want)
			}
		}
		cache := web.Of(s, t).Object("/storez")["index_cache"].(map[string]any)
		if fmt.Sprint(cache["pages"]) == "0" || strings.Contains(s.Stderr(), "unusable") {
			t.Errorf("the pages were not used: %v\n%s", cache, s.Stderr())
		}
		if removed == 0 {
			c.api("STREAM.MSG.DELETE.LONG", `{"seq":10013}`)
		}
		stopCleanly(t, s)
	}
}

func TestIndexPagesOfEveryFormatAreUsed(t *testing.T) {
	t.Parallel()
	for _, release := range archive.Releases(t, "testdata", firstPagesFormat) {
		t.Run(release.Name, func(t *testing.T) {
			t.Parallel()
			checkPagesFixture(t, release.Dir)
		})
	}
}
