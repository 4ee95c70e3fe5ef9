package host

import (
	"context"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// Runtime loads drivers from artefacts: executables, WASM modules or external services. These drivers implement the
// same contracts as compiled-in ones, so their callers need not know where a driver runs. A Runtime is safe for
// concurrent use.
type Runtime interface {
	// Name returns the configuration key that selects this runtime: "process", "wasm" or "address".
	Name() string

	// Options describes the settings that may accompany that key, such as args, env, limits and grants.
	// Artefact.Settings is parsed with this table.
	Options() *option.Table

	// Inspect reads an artefact's manifest without running it. It fails with artefact.ErrNoManifest if there is none,
	// and with artefact.ErrSum if the file does not have the configured digest.
	Inspect(a *artefact.Artefact) (artefact.Manifest, error)

	// Load returns the plugin in an artefact. It may run the artefact to get its manifest, but leaves nothing running.
	Load(ctx context.Context, a *artefact.Artefact) (*artefact.Plugin, error)
}
