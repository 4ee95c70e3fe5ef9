package shoptest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// Ready begins the line that the shop prints when it serves its page.
const Ready = "The shop is at "

// Site is where one shop runs.
type Site struct {
	Dir     string // holds shop.db
	Backend string // the address of the page and of billing
	Origin  string // the URL at which browsers open the page

	program string
}

// New builds the shop's program, and reserves a folder and an address.
func New(tb testing.TB) *Site {
	backend := freeport.Addr(tb)
	return &Site{
		Dir: tb.TempDir(), Backend: backend, Origin: "http://" + backend,
		program: server.Build(tb, "github.com/trellismq/trellis/examples/shop"),
	}
}

// Database returns the path of the customers' database.
func (s *Site) Database() string { return filepath.Join(s.Dir, "shop.db") }

// Copy returns a new folder with the files that shop.conf names.
func Copy(tb testing.TB) string {
	tb.Helper()
	dir := shortdir.New(tb)
	for _, name := range []string{"order.json", "region/region.wasm", "billing.secret", "webhook.secret"} {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, read(tb, name), 0o600))
		if err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// read returns a file of examples/shop.
func read(tb testing.TB, name string) []byte {
	tb.Helper()
	root, err := gotool.ModuleRoot()
	if err != nil {
		tb.Fatal(err)
	}
	content, err := os.ReadFile(filepath.Join(root, "examples", "shop", name))
	if err != nil {
		tb.Fatal(err)
	}
	return content
}

// Config returns shop.conf for a server with its HTTP API at an address. It re-checks logins every second.
func (s *Site) Config(tb testing.TB, api string) string {
	tb.Helper()
	config := string(read(tb, "shop.conf"))
	for old, replacement := range map[string]string{
		"127.0.0.1:4222":            "127.0.0.1:-1",
		`"127.0.0.1:8080"`:          `"` + api + `"`,
		`"http://127.0.0.1:9000"`:   `"` + s.Origin + `"`,
		"127.0.0.1:9000/orders":     s.Backend + "/orders",
		`"${STATE:-state}/shop.db"`: "'" + s.Database() + "'",
		`recheck: "1m"`:             `recheck: "1s"`,
	} {
		config = Edit(tb, config, old, replacement)
	}
	return config
}

// Edit replaces a text that the configuration has once.
func Edit(tb testing.TB, config, old, replacement string) string {
	tb.Helper()
	if count := strings.Count(config, old); count != 1 {
		tb.Fatalf("the configuration has %s %d times, want once", old, count)
	}
	return strings.Replace(config, old, replacement, 1)
}

// Launch runs the shop's program, without waiting for [Ready]. The configuration is empty if the flags name servers.
func (s *Site) Launch(tb testing.TB, config string, flags ...string) *server.Server {
	tb.Helper()
	args := []string{"-dir", s.Dir, "-listen", s.Backend}
	if config == "" {
		args = append(args, "-c", "shop.conf") // names only the folder of the secrets
	}
	return server.Launch(tb, server.Options{
		Program: s.program, Dir: Copy(tb), Config: config, Listen: "none", Args: append(args, flags...),
	})
}
