package userpass

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestConformanceAsWASM(t *testing.T) {
	testsize.FullOnly(t)
	s := suite(t)
	s.Driver = runtimes.WASM(t, runtimes.Guest{
		Package: "github.com/trellismq/trellis/auth-drivers/userpass", Contract: "Auth", Driver: "driver.Driver{}",
	}).Auth
	authtest.Run(t, s)
}
