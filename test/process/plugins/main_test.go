//go:build integration

package plugins

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/examples/auth-badge/badge"
	"github.com/trellismq/trellis/examples/auth-tenants/tenants"
	"github.com/trellismq/trellis/examples/transform-orders/orders"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/runtimes/probe"
	"github.com/trellismq/trellis/test/kit/runtimes/pulse"
	"github.com/trellismq/trellis/test/kit/server"
)

// TestMain is also the program of the plugins: the first argument says which.
func TestMain(m *testing.M) {
	if os.Getenv(proto.Handshake.MagicCookieKey) != "" {
		serve(os.Args[1])
	}
	os.Exit(server.MainOfShortRuns(m))
}

// serve is a plugin until the broker ends it.
func serve(which string) {
	switch which {
	case "badge":
		plugin.Serve(plugin.Drivers{Auth: badge.Driver{}})
	case "pulse":
		plugin.Serve(plugin.Drivers{Auth: pulse.Driver{}})
	case "tenants":
		plugin.Serve(plugin.Drivers{Auth: tenants.Driver{}})
	case "tenant":
		plugin.Serve(plugin.Drivers{Transform: orders.Tenant{}})
	case "reversed":
		plugin.Serve(plugin.Drivers{Transform: reversed{}})
	case "stamp":
		plugin.Serve(plugin.Drivers{Transform: stamp{}})
	case "fragile":
		serveFragile(os.Args[2])
	case "guard":
		plugin.Serve(plugin.Drivers{Transform: jsonGuard{}})
	case "veto":
		plugin.Serve(plugin.Drivers{Transform: veto{}})
	case "file":
		plugin.Serve(plugin.Drivers{Storage: file.Driver{}})
	case "file2":
		plugin.Serve(plugin.Drivers{Version: "2", Storage: file.Driver{}})
	case "probe":
		plugin.Serve(plugin.Drivers{Storage: probe.Driver{}})
	case "forgetful":
		plugin.Serve(plugin.Drivers{Storage: forgetful{}})
	}
	fmt.Fprintln(os.Stderr, "there is no plugin", which)
	os.Exit(1)
}

// program is the path of the plugins' program.
func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
