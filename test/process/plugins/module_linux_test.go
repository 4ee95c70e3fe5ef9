//go:build integration

package plugins

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The module of a store is exchanged under a stream, and monitoring shows the one that serves.
func TestModuleOfAStoreIsExchanged(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	dir := t.TempDir()
	path := runtimes.Guest{Package: "github.com/trellismq/trellis/test/kit/runtimes/moody", Contract: "Storage", Driver: "driver.Storage{}"}.Build(t, dir)
	if out, ok := command(t, dir, "plugin", "inspect", path); !ok { // compiles it, so that the server starts in time
		t.Fatal(out)
	}
	s := server.Start(t, server.Options{Dir: dir, Config: fmt.Sprintf(`
		admin_socket: "admin", http: "127.0.0.1:-1", jetstream { store_dir: "state" }
		storage { main: { wasm: %q, limits: { timeout: "1m" }, grants: { files: %q }, config: { dir: "." } } }`, path, t.TempDir())})
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(t, err)
	must(t, publish(t.Context(), js, 0))
	module, err := os.ReadFile(path)
	must(t, err)
	module = append(module, 0, 2, 1, 'x') // an empty custom section
	next := filepath.Join(dir, "next.wasm")
	must(t, os.WriteFile(next, module, 0o600))
	if out, ok := command(t, dir, "plugin", "inspect", next); !ok { // compiles it, so that the reload ends in time
		t.Fatal(out)
	}
	address := strings.Fields(s.WaitFor("Starting http monitor on ").Text)
	for i, version := range [][]byte{module, []byte("no module")} {
		must(t, os.WriteFile(path, version, 0o600))
		if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "main"); ok != (i == 0) {
			t.Fatalf("reload %d prints\n%s", i, output)
		}
		var shown struct{ Plugins []struct{ SHA256 string } }
		page(t, "http://"+address[len(address)-1]+"/pluginz", &shown)
		if len(shown.Plugins) != 1 || shown.Plugins[0].SHA256 != fmt.Sprintf("%x", sha256.Sum256(module)) {
			t.Errorf("after reload %d pluginz shows %+v", i, shown)
		}
		must(t, publish(t.Context(), js, i+1))
	}
	for i := range 3 {
		if m, err := stream.GetMsg(t.Context(), uint64(i+1)); err != nil || string(m.Data) != fmt.Sprint(i) {
			t.Errorf("message %d is %v, %v", i, m, err)
		}
	}
}
