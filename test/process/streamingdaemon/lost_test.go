//go:build integration

package streamingdaemon

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestChannelWithAMissingFileServesAgainAfterDeclareLost(t *testing.T) {
	t.Parallel()
	options := server.Options{Dir: t.TempDir(), Config: `
		admin_socket: admin, http: "127.0.0.1:-1", streaming { id: c, store: file, dir: data }`}
	s := start(t, options)
	c := connect(t, s.URL(""), "c", "first")
	must(t, c.Publish("orders", []byte("precious")))
	must(t, c.Close())
	s.Stop()
	must(t, filepath.WalkDir(options.Dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".segment" {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte("precious")) {
			return os.Remove(path)
		}
		return err
	}))

	s = start(t, options)
	health := fmt.Sprintf("%q", web.Of(s, t).Get("/healthz").Body)
	if !strings.Contains(health, "--accept-loss streaming:channels:orders") {
		t.Errorf("/healthz says %s", health)
	}
	declare := exec.Command(server.Binary(t),
		strings.Fields("store declare-lost --socket admin --channel orders --yes")...)
	declare.Dir = options.Dir
	if out, err := declare.CombinedOutput(); err != nil || string(out) != "messages 1 to 1 are declared lost\n" {
		t.Fatalf("%s: %v", out, err)
	}
	s.WaitFor("Stream has resumed")
	c = connect(t, s.URL(""), "c", "second")
	publish(t, c, "orders", 2, 2)
	subscribe(t, c, "orders", "").expect(2)
}
