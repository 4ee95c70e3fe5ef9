//go:build integration

package monitoring

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// noSystem is the configuration of a server without a system account, where nobody but clients subscribes or has a number.
const noSystem = "no_system_account: true\n"

// start runs a broker with monitoring.
func start(t *testing.T, config string) (*server.Server, *web.Site) {
	t.Helper()
	s := server.Start(t, server.Options{Config: config, Args: web.AnyPort})
	return s, web.Of(s, t)
}
