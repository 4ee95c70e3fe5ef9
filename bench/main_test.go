package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
)

// programDir holds the servers, which are built once for all tests.
var programDir string

var natsBuild, trellisBuild = buildOnce("nats"), buildOnce("trellis")

func TestMain(m *testing.M) {
	var err error
	programDir, err = os.MkdirTemp("", "trellis-bench-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(programDir)
	m.Run()
}

func buildOnce(server string) func() ([]program, error) {
	return sync.OnceValues(func() ([]program, error) {
		return options{server: server}.programs(context.Background(), programDir)
	})
}

// reference returns nats-server, or skips where it cannot be built.
func reference(t *testing.T) program {
	t.Helper()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build nats-server")
	}
	built, err := natsBuild()
	if err != nil {
		t.Skipf("SKIPPED, NOTHING WAS RUN: nats-server could not be built: %v", err)
	}
	return built[0]
}

// builtTrellis returns Trellis, built from this checkout.
func builtTrellis(t *testing.T) program {
	t.Helper()
	built, err := trellisBuild()
	if err != nil {
		t.Fatal(err)
	}
	return built[0]
}
