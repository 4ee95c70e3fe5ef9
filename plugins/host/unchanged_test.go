package host_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// loadCounter stands in for the WASM runtime.
type loadCounter struct {
	host.Runtime
	loads int
}

func (*loadCounter) Name() string           { return "wasm" }
func (*loadCounter) Options() *option.Table { return option.NewTable(option.Text("limit")) }

func (r *loadCounter) Load(_ context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	r.loads++
	sum, err := a.Digest()
	running := func() artefact.Status { return artefact.Status{State: artefact.Running} }
	return &artefact.Plugin{Sum: sum, Transform: mapping.Driver{}, Status: running}, err
}

func TestModuleIsLoadedAgainOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	runtime := new(loadCounter)
	registry, err := host.NewRegistry(host.Drivers{Runtimes: []host.Runtime{runtime}})
	if err != nil {
		t.Fatal(err)
	}
	plugins := host.NewPlugins(registry, nil, "")
	at := &config.Place{WASM: filepath.Join(t.TempDir(), "m.wasm"), Required: true}
	expectLoads := func(content, settings string, want int) {
		t.Helper()
		if err := os.WriteFile(at.WASM, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		at.Beside, _ = option.ParseJSON("settings", []byte(settings))
		for range 2 {
			if driver, _ := plugins.Transform(at, "m", new(option.Report)); driver == nil || runtime.loads != want {
				t.Fatalf("got the driver %v after %d loads, want %d", driver, runtime.loads, want)
			}
		}
	}
	expectLoads("one", "{}", 1)
	expectLoads("two", "{}", 2)
	expectLoads("two", `{"limit": "x"}`, 3)
	if _, err := plugins.Renew(t.Context(), "m"); err != nil {
		t.Fatal(err)
	}
	expectLoads("two", `{"limit": "x"}`, 4)
}
