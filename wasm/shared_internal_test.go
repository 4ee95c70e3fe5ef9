package wasm

import (
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
)

func TestUsesOfOneModuleShareOnlyItsCode(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	compile := func(members string) *program {
		settings, err := conformance.Settings(t, optionsTable, "{"+members+"}")
		if err != nil {
			t.Fatal(err)
		}
		a := &artefact.Artefact{Location: "testdata/count.wasm", Settings: settings, Cache: cache}
		g, _, err := readGuest(t.Context(), a)
		if err != nil {
			t.Fatal(err)
		}
		p, err := g.compile(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.release() })
		return p
	}
	first, second := compile(`"limits": {"fuel": 5000}, "grants": {"clock": true}`), compile("")
	if first.compiledCode != second.compiledCode {
		t.Error("the code is not shared")
	}
	for _, members := range []string{`"limits": {"memory": 8388608}`, `"grants": {"files": "."}`} {
		if compile(members).compiledCode == first.compiledCode {
			t.Errorf("the code is shared in spite of %s", members)
		}
	}
	if err := first.release(); err != nil {
		t.Fatal(err)
	}
	i, err := second.start(&hostState{host: unopened{}})
	if err != nil {
		t.Fatalf("after the first use has ended: %v", err)
	}
	if i.program.grants.clock || i.program.limits.fuel != shortFuel {
		t.Errorf("the instance has the grants %+v and the limits %+v", i.program.grants, i.program.limits)
	}
	i.close()
	if err := second.release(); err != nil || compile("").compiledCode == second.compiledCode {
		t.Errorf("the code outlives its last use: %v", err)
	}
}
