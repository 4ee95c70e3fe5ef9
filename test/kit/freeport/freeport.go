package freeport

import (
	"net"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// Port reserves a port on 127.0.0.1 until the test ends.
func Port(tb testing.TB) int {
	tb.Helper()
	if network := vnet.Current(); network != nil {
		return network.FreePort()
	}
	port, release, err := reserve()
	if err != nil {
		tb.Fatalf("reserve a port: %v", err)
	}
	tb.Cleanup(release)
	return port
}

// Addr reserves a port like Port and returns it as "127.0.0.1:port".
func Addr(tb testing.TB) string {
	tb.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(Port(tb)))
}
