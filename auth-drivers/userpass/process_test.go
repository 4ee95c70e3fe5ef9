package userpass

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Auth: Driver{}}) }

func TestConformanceAsProcess(t *testing.T) {
	s := suite(t)
	s.Driver = runtimes.Process(t).Auth
	authtest.Run(t, s)
}
