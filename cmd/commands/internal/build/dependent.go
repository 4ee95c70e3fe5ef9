package build

import (
	"context"
	"fmt"
	"io"
	"slices"
)

// Dependent is a Go module that is compiled against a checkout of Trellis.
type Dependent struct {
	// Source is the absolute path of the checkout.
	Source string
	// GoMod and GoSum repeat the checkout's requirements and checksums, so they need no download that it does not need.
	GoMod, GoSum string
}

// NewDependent describes the Go module with the given path. direct names the checkout's requirements that it imports.
func NewDependent(ctx context.Context, path, source string, direct ...string) (Dependent, error) {
	tool, err := findGo(io.Discard)
	if err != nil {
		return Dependent{}, err
	}
	checkout, err := tool.readSource(ctx, source)
	if err != nil {
		return Dependent{}, err
	}
	imported := []string{trellisModule + " " + placeholderVersion(trellisModule)}
	var indirect []string
	for _, required := range checkout.Require {
		line := required.Path + " " + required.Version
		if slices.Contains(direct, required.Path) {
			imported = append(imported, line)
		} else {
			indirect = append(indirect, line+" // indirect")
		}
	}
	p := &project{source: checkout}
	goMod := fmt.Sprintf("module %s\n\ngo %s\n", path, checkout.Go) +
		directive("require", imported) + directive("replace", p.replacements()) + directive("require", indirect)
	return Dependent{Source: checkout.dir, GoMod: goMod, GoSum: p.goSum()}, nil
}
