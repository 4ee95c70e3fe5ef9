//go:build integration

package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// installPlaywright installs the packages of the folder node, and returns the path of Chromium.
func installPlaywright(t *testing.T) string {
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to install the client's packages and run it", enable)
	}
	for _, tool := range []string{"node", "npm", "chromium"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("NOT TESTED: %s is missing", tool)
		}
	}
	client{folder: "node"}.run(t, []string{"npm", "install", "--no-fund", "--no-audit", "--no-package-lock"})
	chromium, _ := exec.LookPath("chromium")
	return chromium
}

// The page logs in with a cookie and uses compression. A page of another origin is refused.
func TestNATSJSInChromium(t *testing.T) {
	chromium, node := installPlaywright(t), client{folder: "node"}
	address, site := freeport.Addr(t), freeport.Addr(t)
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`
		jetstream { store_dir: store }
		websocket {
			listen: %q, no_tls: true, compression: true, allowed_origins: "http://%s"
			token_cookie: token, authorization { token: secret, timeout: 30 }
		}`, address, site)})
	s.WaitFor("Listening for websocket clients")
	_, port, _ := net.SplitHostPort(site)
	node.run(t, []string{"node", "browser.mjs", chromium, "ws://" + address, port})
	s.WaitFor("origin not allowed: not in the allowed list")
}
