//go:build integration

package projects

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/identities"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/wasm"
)

type pluginRuntime interface {
	Options() *option.Table
	Load(context.Context, *artefact.Artefact) (*artefact.Plugin, error)
}

// checkIdentities checks the plugin that a probe of testdata/identity.* was built into.
func checkIdentities(t *testing.T, runtime pluginRuntime, location, options string) {
	t.Helper()
	settings, err := conformance.Settings(t, runtime.Options(), options)
	if err != nil {
		t.Fatal(err)
	}
	plugin, err := runtime.Load(t.Context(), &artefact.Artefact{
		Name: "auth/mine", Location: location, Settings: settings, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	probe, _ := authtest.Open(t, plugin.Auth, "{}")
	identities.CheckKit(t, probe)
}

// The probes also use the kits' short identities in every way that a further member or variant would break.
func TestKitsCanSetEveryFieldOfAnIdentity(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for language, kit := range map[string]struct{ file, source, module string }{
		"c":    {"mine.c", "testdata/identity.c", "mine.wasm"},
		"rust": {"src/lib.rs", "testdata/identity.rs", "target/wasm32-unknown-unknown/release/mine.wasm"},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			need(t, language)
			folder := newProject(t, "auth", language)
			write(t, folder, kit.file, readText(t, kit.source))
			trellis(t, folder, "plugin", "build")
			checkIdentities(t, wasm.Runtime{}, filepath.Join(folder, kit.module), `{"limits": {"timeout": "1m"}}`)
		})
	}
}
