package runtimes

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Main is the TestMain of a package whose test binary is a plugin as well.
func Main(m *testing.M, drivers plugin.Drivers) {
	if os.Getenv(proto.Handshake.MagicCookieKey) != "" {
		plugin.Serve(drivers)
	}
	os.Exit(testrun.Main(m))
}

// Process returns the drivers that the test binary serves as a process, with some arguments.
func Process(t testing.TB, args ...string) *artefact.Plugin {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(map[string][]string{"args": append([]string{}, args...)}) // texts always can be
	runtime := process.NewPrograms()
	settings, err := conformance.Settings(t, runtime.Options(), string(text))
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := runtime.Load(context.Background(), &artefact.Artefact{
		Name: "plugin of " + t.Name(), Location: program, Settings: settings, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

// Auth runs the kit of authenticators on a driver that is compiled in, again on the one that the test binary serves
// as a process, and on the one that a WASM module of the same source is. The driver's zero value must be one.
func Auth(t *testing.T, s authtest.Suite) {
	driver := reflect.TypeOf(s.Driver)
	authtest.Run(t, s)
	t.Run("as a process", func(t *testing.T) {
		s.Driver = Process(t).Auth
		authtest.Run(t, s)
	})
	t.Run("as WASM", func(t *testing.T) {
		testsize.FullOnly(t) // TestNineCells runs the kit on two modules at the default size
		s.Driver = WASM(t, Guest{Package: driver.PkgPath(), Contract: "Auth", Driver: "driver." + driver.Name() + "{}"}).Auth
		authtest.Run(t, s)
	})
}
