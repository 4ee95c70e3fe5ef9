//go:build integration

package freeport_test

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestServerCanRestartOnReservedPort(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	for range 2 {
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial without a listener: %v, want connection refused", err)
		}
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		listener.Close()
	}
}

// Without the reservation, about 70 of these listeners would get one of the 500 ports.
func TestReservedPortsAreNotAssignedToOtherListeners(t *testing.T) {
	t.Parallel()
	reserved := make(map[int]bool)
	for range 500 {
		reserved[freeport.Port(t)] = true
	}
	if len(reserved) != 500 {
		t.Fatalf("500 reservations gave %d ports", len(reserved))
	}
	for range 1000 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
		if port := listener.Addr().(*net.TCPAddr).Port; reserved[port] {
			t.Fatalf("reserved port %d was assigned to another listener", port)
		}
	}
}
