package file

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/storage"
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
	s := suite(storage.SurvivesPower, nil)
	s.Driver, s.Histories, s.Slow = runtimes.Process(t).Storage, 5, true
	storagetest.Run(t, s)
}
