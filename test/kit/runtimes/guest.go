package runtimes

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/wasm"
)

// guestSource is a guest that serves one driver of a package.
const guestSource = `package main

import (
	driver %q
	guest "github.com/trellismq/trellis/sdk/guest/go"
)

var _ = guest.Serve(guest.Drivers{%s: %s})

func main() {}
`

// LargeGuest skips a test that loads a module of many megabytes when the race detector is on: compiling it would take
// minutes.
func LargeGuest(t testing.TB) {
	t.Helper()
	if raceDetector || testing.Short() {
		t.Skip("loads a large module: tested without the race detector, and where there is time")
	}
}

// Cache is the folder where tests find modules that were compiled before, by any of them.
func Cache(t testing.TB) string {
	t.Helper()
	dir, err := os.UserCacheDir()
	if err != nil {
		return t.TempDir()
	}
	return filepath.Join(dir, "trellis-test")
}

// Guest is a driver that a test wants to have as a WASM module.
type Guest struct {
	Package  string // its import path
	Contract string // the member of guest.Drivers
	Driver   string // an expression, in which the package is called driver
	Settings string // of the runtime, as JSON; "" for none
}

// Build makes a module of the driver from the same source, below a folder, and returns its path. The module is the same
// wherever that is, so that it is compiled once.
func (g Guest) Build(t testing.TB, dir string) string {
	t.Helper()
	LargeGuest(t)
	module := filepath.Join(dir, path.Base(g.Package)+".wasm")
	program := gotool.Program{Source: fmt.Sprintf(guestSource, g.Package, g.Contract, g.Driver)}
	if err := program.Guest().Build(module); err != nil {
		t.Fatal(err)
	}
	return module
}

// WASM builds a module of the driver and returns it loaded.
func WASM(t testing.TB, g Guest) *artefact.Plugin {
	t.Helper()
	module := g.Build(t, t.TempDir())
	if g.Settings == "" {
		g.Settings = "{}"
	}
	runtime := wasm.Runtime{}
	settings, err := conformance.Settings(t, runtime.Options(), g.Settings)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := runtime.Load(context.Background(), &artefact.Artefact{
		Name: "guest of " + t.Name(), Location: module, Settings: settings, Cache: Cache(t), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}
