//go:build integration

package mappingtest

import (
	"testing"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Transform: mapping.Driver{}}) }

func TestConformanceAsProcess(t *testing.T) {
	s := Suite()
	s.Driver = runtimes.Process(t).Transform
	transformtest.Run(t, s)
}
