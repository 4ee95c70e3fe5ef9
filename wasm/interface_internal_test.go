package wasm

import (
	"errors"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	polling "github.com/trellismq/trellis/test/kit/poll"
)

// outline describes a module whose functions all have the same code. A function's signature is a letter i for each
// 32-bit parameter, a colon, and the same for its results.
type outline struct {
	imports []string          // the module, the name and the signature of each
	exports map[string]string // signatures in addition to those of a guest, or in their place; "" removes one
	start   string            // the export that is also the start function
	code    string            // which runs before each function traps
}

func (o outline) module() []byte {
	var signatures, imports, functions, bodies, exports [][]byte
	addSignature := func(text string) (index byte) {
		parameters, results, _ := strings.Cut(strings.ReplaceAll(text, "i", "\x7f"), ":")
		signatures = append(signatures, slices.Concat([]byte{0x60}, sized([]byte(parameters)), sized([]byte(results))))
		return byte(len(signatures) - 1)
	}
	for _, text := range o.imports {
		parts := strings.Fields(text)
		imports = append(imports,
			slices.Concat(sized([]byte(parts[0])), sized([]byte(parts[1])), []byte{0, addSignature(parts[2])}))
	}
	all := map[string]string{exportMarker: ":", exportBuffer: "i:i", exportCall: "i:i"}
	maps.Copy(all, o.exports)
	var start []byte
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] == "" {
			continue
		}
		index := addSignature(all[name])
		functions = append(functions, []byte{index})
		exports = append(exports, append(sized([]byte(name)), 0, index))
		bodies = append(bodies, sized([]byte("\x00"+o.code+"\x00\x0b")))
		if name == o.start {
			start = []byte{8, 1, index}
		}
	}
	exports = append(exports, append(sized([]byte(exportMemory)), 2, 0))
	return slices.Concat([]byte(preamble), sectionOf(1, signatures...), sectionOf(2, imports...),
		sectionOf(3, functions...), sectionOf(5, []byte{0, 1}), sectionOf(7, exports...), start,
		sectionOf(10, bodies...))
}

func TestInterfaceOfAModuleDecidesWhetherItIsAGuestAndItsDefaultFuel(t *testing.T) {
	t.Parallel()
	importing := func(imports ...string) outline { return outline{imports: imports} }
	exporting := func(name, signature string) outline { return outline{exports: map[string]string{name: signature}} }
	for name, test := range map[string]struct {
		outline
		err  string
		fuel int64
	}{
		"no imports":            {fuel: shortFuel},
		"abort":                 {importing("env abort iiii:"), "", shortFuel},
		"abort and more":        {importing("env abort iiii:", "env console.log i:"), "", longFuel},
		"another of env":        {importing("env console.log i:"), "", longFuel},
		"abort of WASI":         {importing(moduleWASI + " abort i:i"), "", longFuel},
		"import's parameters":   {importing("env abort iii:"), "abort from env with the wrong signature", 0},
		"import's results":      {importing("env abort iiii:i"), "abort from env with the wrong signature", 0},
		"module of bindgen":     {importing("__wbindgen_placeholder__ f :"), bindgenRemedy, 0},
		"WASI name of bindgen":  {importing(moduleWASI + " __wb :i"), "", longFuel},
		"unknown module":        {importing("other f :"), "f from other, which the broker does not provide", 0},
		"export's parameters":   {exporting(exportCall, "ii:i"), exportCall + " has the wrong signature", 0},
		"export's results":      {exporting(exportTransform, "i:"), exportTransform + " has the wrong signature", 0},
		"initializer's results": {exporting(exportInitialize, ":i"), exportInitialize + " has the wrong signature", 0},
		"no buffer":             {exporting(exportBuffer, ""), "does not export the function " + exportBuffer, 0},
		"invalid code":          {outline{code: "\x1a"}, "invalid function", 0}, // drops from the empty stack
		"unknown instruction":   {outline{code: "\xff"}, ErrGuest.Error(), 0},
	} {
		g, err := newGuest(t.Context(), artefactWith(t, "{}"), test.module(), artefact.Sum{})
		wantError(t, err, test.err)
		want(t, name+" is no guest", errors.Is(err, ErrGuest), test.err != "")
		if err == nil {
			want(t, "fuel with "+name, g.limits.fuel, test.fuel)
		}
	}
}

func TestModuleThatTrapsWhileItStartsCostsNothing(t *testing.T) {
	t.Parallel()
	const logs = "\x41\x00\x41\x00\x41\x01\x10\x00" // log(0, 0, 1)
	for name, o := range map[string]outline{
		"initializer":    {exports: map[string]string{exportInitialize: ":"}},
		"start function": {start: exportMarker},
	} {
		subtest(t, name, func(t *testing.T) {
			o.imports, o.code = []string{"trellis log iii:"}, logs
			module, err := WithManifest(o.module(), authManifest(0))
			must(t, err)
			a, payer := artefactWith(t, `{"grants": {"log": true}}`), newTenant(8<<20)
			a.Content = string(module)
			p, err := Runtime{}.Load(t.Context(), a)
			must(t, err)
			s := newStage()
			_, err = p.Auth.Open(payer.context(t), settingsOf(t, puppetOptions, "{}"), s)
			wantError(t, err, "start: trapped")
			want(t, "lines and charge", []any{s.logged("level=INFO"), payer.used()}, "[1 0]")
		})
	}
}

func TestMeteredModuleIsSharedOnlyIfItIsEqualAndForgottenWhenUnused(t *testing.T) {
	t.Parallel()
	sum := artefact.Sum{'u', 'n', 'u', 's', 'e', 'd'}
	intern := func(sliced string) *meteredBytes { return (&meteredBytes{sliced: []byte(sliced)}).intern(sum) }
	first := intern("a")
	want(t, "shared", []bool{intern("a") == first, intern("b") == first}, "[true false]")
	polling.Until(t, func() error {
		runtime.GC()
		if _, found := meteredInUse.Load(sum); found {
			return errors.New("the digest is still known")
		}
		return nil
	})
}
