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

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/wasm/fuel"
)

// The exports of a guest. The marker's name ends with the version of the ABI.
const (
	markerPrefix    = "trellis_abi_"
	exportMarker    = markerPrefix + "1"
	exportBuffer    = "trellis_buffer"
	exportCall      = "trellis_call"
	exportTransform = "trellis_transform"
	exportMemory    = "memory"
	// exportInitialize starts the language runtime of a guest that has one.
	exportInitialize = "_initialize"
)

// guest is a validated module, ready to be compiled. It is immutable except for its counters and warnings.
type guest struct {
	*meteredBytes // nil for a script

	name    string
	limits  limits
	grants  grants
	missing guestgrant.Names // grants that its imports need and lack; with any, it may only describe itself
	cost    fuel.Cost
	sum     artefact.Sum // of the original
	cache   string       // a folder, or empty
	file    string       // that has the module, unless it is deployed
	digest  string       // of a deployed module; otherwise empty
	short   bool         // its fuel is not in slices
	// scalesFuel is set if the fuel limit is the default, which grows with the size of a message.
	scalesFuel bool
	figures    *figures
	log        *slog.Logger
	script     *script // nil unless the module is an interpreter

	cacheWarning, interpreterWarning sync.Once
	caching                          sync.Once // of the sliced module; see keepMetered
}

// newGuest checks a module and adds the fuel counter. The estimate of its cost comes first: it refuses what would
// exhaust the runtime.
func newGuest(ctx context.Context, a *artefact.Artefact, module []byte, sum artefact.Sum) (*guest, error) {
	g := &guest{
		name: a.Name, limits: limitsOf(a.Settings), grants: grantsOf(a.Settings), sum: sum, cache: a.Cache,
		file: a.Location, figures: new(figures), meteredBytes: new(meteredBytes),
	}
	g.log = cmp.Or(a.Log, slog.New(slog.DiscardHandler))
	if a.Content != "" {
		g.digest = sum.String()
	}
	estimate := fuel.Estimate
	if kept := g.readMetered(); kept != nil {
		g.sliced = kept.sliced
		g.caching.Do(func() {})
		estimate = kept.estimate
	}
	payer := budget.From[budget.Payer](ctx)
	var err error
	g.cost, err = admitBy(estimate, module, payer)
	if err != nil {
		return nil, err
	}
	lease := payer.NewLease() // a program has its own
	defer lease.Release()
	err = lease.Take(g.cost.Module)
	if err != nil {
		return nil, err
	}
	return g, payer.Compile(ctx, g.cost.Scratch, func() error { return g.meter(ctx, module) })
}

// slice adds the fuel counter in slices, and validates the module's code.
func (g *guest) slice(ctx context.Context, module []byte) (err error) {
	g.sliced, err = fuel.Slice(module, startFuel, slice)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrGuest, err)
	}
	return g.validateCode(ctx, module)
}

// meter validates the module and adds the fuel counter, as far as the cache has not supplied that.
func (g *guest) meter(ctx context.Context, module []byte) error {
	if g.sliced == nil {
		if err := g.slice(ctx, module); err != nil {
			return err
		}
	}
	metered := g.sliced
	g.scalesFuel = g.limits.fuel == 0
	imported, err := g.validateInterface(ctx, module)
	if err != nil {
		return err
	}
	g.missing = g.grants.missing(namesOf(imported))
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
	if err != nil {
		return err
	}
	g.metered = metered
	g.meteredBytes = g.intern(g.sum)
	return nil
}

// checkExports refuses a module that lacks the functions of the guest ABI.
func checkExports(exports map[string]api.FunctionDefinition) error {
	if exports[exportMarker] == nil {
		for name := range exports {
			if version, found := strings.CutPrefix(name, markerPrefix); found {
				return fmt.Errorf(
					"%w: it was built for version %s of the guest ABI, this broker supports version %d: rebuild it "+
						"with a matching kit", ErrGuest, version, frame.Version)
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
		exportMarker: {}, exportInitialize: {}, exportBuffer: {one, one}, exportCall: {one, one},
		exportTransform: {one, one},
	}
)

func (g *guest) configured(c wazero.RuntimeConfig) wazero.RuntimeConfig {
	return c.WithCoreFeatures(api.CoreFeaturesV2).WithMemoryLimitPages(uint32(g.limits.memory / pageSize)).
		WithDebugInfoEnabled(false)
}
