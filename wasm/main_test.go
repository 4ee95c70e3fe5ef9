package wasm_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// guests is where tests keep guests that they build: those in Go are too large to be part of the source.
var guests string

func TestMain(m *testing.M) {
	var err error
	if guests, err = os.MkdirTemp("", "trellis-wasm-"); err != nil {
		panic(err)
	}
	status := m.Run()
	os.RemoveAll(guests)
	os.Exit(status)
}

var building sync.Mutex // one guest is built at a time, and once

// goGuest builds a guest of a package of this module, given by its path below the module, and returns where it is.
func goGuest(t testing.TB, path string) string {
	t.Helper()
	runtimes.LargeGuest(t)
	building.Lock()
	defer building.Unlock()
	built := filepath.Join(guests, strings.ReplaceAll(path, "/", "-")+".wasm")
	if _, err := os.Stat(built); err == nil {
		return built
	}
	program := gotool.Program{Package: "./" + path}
	if err := program.Guest().Build(built); err != nil {
		t.Fatal(err)
	}
	return built
}
