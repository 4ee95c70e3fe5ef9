package wasm_test

import (
	"context"
	"os"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/test/kit/footprint"
	"github.com/trellismq/trellis/wasm"
)

// The charge also has the machine code, which is counted by its size and is not on the heap.
//
//nolint:paralleltest // it measures the heap
func TestModulesAreChargedWhatTheyUse(t *testing.T) {
	for _, language := range []string{"c", "rust", "assemblyscript"} {
		name := byte('a')
		footprint.Check(t, language, 2, func(a *budget.Account) (any, error) {
			module, err := os.ReadFile("../examples/guests/tenant/" + language + "/tenant.wasm")
			if err != nil {
				return nil, err
			}
			name++
			module = append(module, 0, 2, 1, name) // a custom section, so that the copies share no code
			ctx := budget.With(t.Context(), budget.Payer{Account: a})
			p, err := wasm.Runtime{}.Load(ctx, &artefact.Artefact{Content: string(module)})
			if err != nil {
				return nil, err
			}
			settings, err := conformance.Settings(t, p.Transform.Describe().Options, `{"tenant": "acme"}`)
			if err != nil {
				return nil, err
			}
			opened, err := p.Transform.Open(ctx, settings, new(conformance.Host))
			if err == nil {
				t.Cleanup(func() { _ = opened.Close(context.Background()) })
			}
			return opened, err
		})
	}
}
