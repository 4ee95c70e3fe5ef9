package shoptest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/server"
)

// Ready begins the line that the shop prints when it serves its page.
const Ready = "The shop is at "

// Site is where one shop runs.
type Site struct {
	Dir     string // holds shop.db
	Backend string // the address of the page and of billing
	Origin  string // the URL at which browsers open the page
}

// New reserves a folder and an address.
func New(tb testing.TB) *Site {
	backend := freeport.Addr(tb)
	return &Site{Dir: tb.TempDir(), Backend: backend, Origin: "http://" + backend}
}

// Database returns the path of the customers' database.
func (s *Site) Database() string { return filepath.Join(s.Dir, "shop.db") }

// Config returns shop.conf for a server with its HTTP API at an address. It re-checks logins every second.
func (s *Site) Config(tb testing.TB, api string) string {
	tb.Helper()
	root, err := gotool.ModuleRoot()
	if err != nil {
		tb.Fatal(err)
	}
	file, err := os.ReadFile(filepath.Join(root, "examples", "shop", "shop.conf"))
	if err != nil {
		tb.Fatal(err)
	}
	config := string(file)
	for old, replacement := range map[string]string{
		"127.0.0.1:4222":          "127.0.0.1:-1",
		`"127.0.0.1:8080"`:        `"` + api + `"`,
		`"http://127.0.0.1:9000"`: `"` + s.Origin + `"`,
		"127.0.0.1:9000/orders":   s.Backend + "/orders",
		"dsn: shop.db":            "dsn: '" + s.Database() + "'",
		`recheck: "1m"`:           `recheck: "1s"`,
	} {
		if !strings.Contains(config, old) {
			tb.Fatalf("shop.conf lacks %s", old)
		}
		config = strings.Replace(config, old, replacement, 1)
	}
	return config
}

// Launch runs the shop's program, without waiting for [Ready]. The configuration is empty if the flags name servers.
func (s *Site) Launch(tb testing.TB, config string, flags ...string) *server.Server {
	tb.Helper()
	return server.Launch(tb, server.Options{
		Program: server.Build(tb, "github.com/trellismq/trellis/examples/shop"), Config: config, Listen: "none",
		Args: append([]string{"-dir", s.Dir, "-listen", s.Backend}, flags...),
	})
}
