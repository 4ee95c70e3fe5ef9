package sqlite

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	testrun.KeepOnDisk()
	runtimes.Main(m, plugin.Drivers{Storage: Driver{}})
}

func TestConformanceAsProcess(t *testing.T) {
	testsize.FullOnly(t)
	s := subject.Suite()
	s.Driver, s.Histories = runtimes.Process(t).Storage, 5
	storagetest.Run(t, s)
}
