package wasm

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/wasm/fuel"
)

// What a guest exports. The marker's name ends with the version of the ABI.
const (
	markerPrefix    = "trellis_abi_"
	exportMarker    = markerPrefix + "1"
	exportBuffer    = "trellis_buffer"
	exportCall      = "trellis_call"
	exportTransform = "trellis_transform"
	exportMemory    = "memory"
	// exportInitialize is what languages with a runtime of their own call the function that starts it.
	exportInitialize = "_initialize"
)

// guest is a module that was found good, ready to be compiled. It is immutable but for its counters and warnings.
type guest struct {
	name    string
	metered []byte // the module with its fuel counter
	sliced  []byte // the same with its fuel in slices
	limits  limits
	grants  grants
	cache   string // a folder, or empty
	short   bool   // its fuel is not in slices
	// scalesFuel is set if the fuel limit is the default, which grows with the size of a message.
	scalesFuel bool
	figures    *figures
	log        *slog.Logger
	script     *script // nil unless the module is an interpreter

	cacheWarning, interpreterWarning sync.Once
}

// newGuest checks a module and adds the fuel counter. The pass that does so comes first: it refuses nonsense of which the runtime would
// make worse.
func newGuest(ctx context.Context, a *artefact.Artefact, module []byte) (*guest, error) {
	g := &guest{name: a.Name, limits: limitsOf(a.Settings), grants: grantsOf(a.Settings), cache: a.Cache, figures: new(figures)}
	g.log = cmp.Or(a.Log, slog.New(slog.DiscardHandler))
	metered, err := fuel.Slice(module, startFuel, slice)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrGuest, err)
	}
	g.sliced, g.scalesFuel = metered, g.limits.fuel == 0
	imported, err := g.validate(ctx, module)
	if err != nil {
		return nil, err
	}
	if len(imported) == 0 || len(imported) == 1 && isAbort(imported[0]) {
		// A module that never continues after a host function has no language runtime with long pauses. Its calls are
		// short, and cost less without slices.
		g.short = true
		metered, err = fuel.Meter(module, startFuel)
	}
	switch {
	case g.limits.fuel > 0:
	case g.short:
		g.limits.fuel = shortFuel
	default:
		g.limits.fuel = longFuel
	}
	g.metered = metered
	return g, err
}

// validate holds the original against the rules of WebAssembly, which the metering counts on, and against what a guest has to be. Nothing
// is compiled for that. It returns what the guest imports.
func (g *guest) validate(ctx context.Context, module []byte) (imported []api.FunctionDefinition, err error) {
	defer func() {
		if r := recover(); r != nil { // known to happen with modules that are not valid
			err = fmt.Errorf("%w: it cannot be read: %v", ErrGuest, r)
		}
	}()
	runtime := wazero.NewRuntimeWithConfig(ctx, g.configured(wazero.NewRuntimeConfigInterpreter()))
	defer runtime.Close(ctx)
	read, err := runtime.CompileModule(ctx, module)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrGuest, err)
	}
	if read.ExportedMemories()[exportMemory] == nil {
		return nil, fmt.Errorf("%w: it exports no memory", ErrGuest)
	}
	if err := checkExports(read.ExportedFunctions()); err != nil {
		return nil, err
	}
	return read.ImportedFunctions(), g.grants.check(read.ImportedFunctions())
}

// checkExports refuses a module without the functions by which guests are called.
func checkExports(exports map[string]api.FunctionDefinition) error {
	if exports[exportMarker] == nil {
		for name := range exports {
			if version, found := strings.CutPrefix(name, markerPrefix); found {
				return fmt.Errorf("%w: it was built for version %s of the guest ABI, this broker supports version %d: rebuild it with a matching kit", ErrGuest, version, frame.Version)
			}
		}
		return fmt.Errorf("%w: it does not export the ABI version marker %s", ErrGuest, exportMarker)
	}
	for name, signature := range signatures {
		f := exports[name]
		switch {
		case f == nil && (name == exportTransform || name == exportInitialize):
		case f == nil:
			return fmt.Errorf("%w: it does not export the function %s", ErrGuest, name)
		case !slices.Equal(f.ParamTypes(), signature.parameters) || !slices.Equal(f.ResultTypes(), signature.results):
			return fmt.Errorf("%w: its function %s has the wrong signature", ErrGuest, name)
		}
	}
	return nil
}

// signature is what a function takes and returns.
type signature struct{ parameters, results []api.ValueType }

var (
	one        = []api.ValueType{api.ValueTypeI32}
	signatures = map[string]signature{
		exportMarker: {}, exportInitialize: {}, exportBuffer: {one, one}, exportCall: {one, one}, exportTransform: {one, one},
	}
)

func (g *guest) configured(c wazero.RuntimeConfig) wazero.RuntimeConfig {
	return c.WithCoreFeatures(api.CoreFeaturesV2).WithMemoryLimitPages(uint32(g.limits.memory / pageSize)).WithDebugInfoEnabled(false)
}
