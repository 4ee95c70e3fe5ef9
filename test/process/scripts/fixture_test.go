//go:build integration

package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// folder returns a new folder with files, given as names and texts.
func folder(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		must(t, os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o644))
	}
	return dir
}

// block returns the first fenced block of a page that contains text.
func block(t *testing.T, page, text string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	must(t, err)
	for _, match := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(string(content), -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// trellis runs a command in a folder.
func trellis(t *testing.T, dir string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(server.Binary(t), args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// pipeline configures main.ts for orders.>.
const pipeline = `transforms: [ { name: main, script: "main.ts", on: publish, subjects: "orders.>" } ]`

var engineCompiled sync.Once

// start starts a server. The first call puts the compiled engine into the cache, where the others find it.
func start(t *testing.T, o server.Options) *server.Server {
	t.Helper()
	engineCompiled.Do(func() {
		server.Start(t, server.Options{Dir: folder(t, "main.ts", "export default () => {}"), Config: pipeline}).Stop()
	})
	return server.Start(t, o)
}

// expectRejection sends a request, and checks the reason in its status.
func expectRejection(t *testing.T, nc *nats.Conn, payload, want string) {
	t.Helper()
	reply, err := nc.Request("orders.new", []byte(payload), server.Patience)
	must(t, err)
	if got := reply.Header.Get("Description"); got != want {
		t.Errorf("%s: got %q, want %q", payload, got, want)
	}
}
