package ldap

import (
	"testing"

	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// TestMain is also the driver as a process.
func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Auth: Driver{}}) }
