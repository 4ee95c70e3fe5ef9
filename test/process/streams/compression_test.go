//go:build integration

package streams

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestCompressedStreamTakesLessRoom(t *testing.T) {
	t.Parallel()
	const messages = 100
	options := server.Options{Dir: t.TempDir(), Config: streams + "storage { main { driver: file, dir: main, segment_size: 256KB } }"}
	s := server.Start(t, options)
	c := connect(t, s, "")
	c.create("S", `"compression":"s2"`)
	body := long("the same again, ", 2000)
	for range messages {
		c.stored("S", body)
	}
	until(t, "the files are small", func() bool {
		files, _ := os.ReadDir(filepath.Join(options.Dir, "main", "segments"))
		size := 0
		for _, file := range files {
			if info, err := file.Info(); err == nil {
				size += int(info.Size())
			}
		}
		return len(files) > 10 && size < messages*len(body)/4
	})
	s.Kill()
	c = connect(t, server.Start(t, options), "")
	c.done("STREAM.INFO.S", "").has("state/messages", "100", "state/bytes", "3203100")
	c.done("STREAM.MSG.GET.S", `{"seq":3}`).has("message/data", base64.StdEncoding.EncodeToString([]byte(body)))
}
