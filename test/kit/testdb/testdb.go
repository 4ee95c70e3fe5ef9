package testdb

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Start starts a server for one test, or skips that test.
func Start(tb testing.TB, kind dbserver.Kind, options ...string) *dbserver.Server {
	tb.Helper()
	testsize.ExtendedOnly(tb)
	return kind.Start(tb, options...)
}

// Shared starts a server that the caller stops. It returns nil if none is installed, or if the run is not extended.
func Shared(kind dbserver.Kind) (*dbserver.Server, error) {
	if !testsize.Extended() {
		return nil, nil
	}
	return kind.Shared()
}
