//go:build integration

package streams

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// spoil changes a text in the segments below a folder.
func spoil(t *testing.T, dir, text string) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".segment" {
			return err
		}
		return os.WriteFile(path, bytes.ReplaceAll(must(os.ReadFile(path))(t), []byte(text), []byte(strings.ToUpper(text))), 0o600)
	}))
}

func TestLostMessagesAreTold(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("S", "")
	c.create("WHOLE", "")
	for _, body := range []string{"the first", "the second", "the third"} {
		c.stored("S", body)
	}
	s.Stop()
	spoil(t, dir, "the second")

	s = server.Start(t, server.Options{Config: streams + `http: "127.0.0.1:-1"`, Dir: dir})
	c = connect(t, s, "")
	s.WaitFor("Messages are lost")
	info := c.done("STREAM.INFO.S", "")
	info.has("state/lost/msgs", "[2]")
	reason := info.get("state/lost/reason")
	if !strings.HasPrefix(reason, "messages 2 to 2 are damaged: ") {
		t.Errorf("the reason is %q", reason)
	}
	c.done("STREAM.INFO.WHOLE", "").has("state/lost", "")
	c.done("STREAM.MSG.GET.S", `{"seq":3}`)
	site := web.Of(s, t)
	document{t, site.Get("/healthz").Body}.has("status", "ok",
		"warnings", `[{"account":"$G","error":"`+reason+`","stream":"S","type":"STREAM"}]`)
	c.done("STREAM.DELETE.S", "")
	document{t, site.Get("/healthz").Body}.has("warnings", "")
}
