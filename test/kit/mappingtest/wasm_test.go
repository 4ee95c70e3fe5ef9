//go:build integration

package mappingtest

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestConformanceAsWASM(t *testing.T) {
	testsize.FullOnly(t)
	s := Suite()
	s.Driver = runtimes.WASM(t, runtimes.Guest{
		Package: "github.com/trellismq/trellis/core/subject/mapping", Contract: "Transform", Driver: "driver.Driver{}",
	}).Transform
	transformtest.Run(t, s)
}
