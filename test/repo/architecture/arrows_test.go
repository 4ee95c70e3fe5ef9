package architecture

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A chain is one line of arrows in docs/design/architecture.md: layers of folders, from the top down.
type chain struct {
	parent string // the folder that an "in" line orders, or ""
	layers [][]string
}

func documentedChains(t *testing.T) (chains []chain) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root(t), "docs", "design", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(page), "```text imports")
	block, _, _ = strings.Cut(block, "```")
	for line := range strings.Lines(block) {
		if strings.TrimSpace(line) != "" {
			chains = append(chains, parseChain(line))
		}
	}
	if len(chains) == 0 {
		t.Fatal("docs/design/architecture.md draws no arrows")
	}
	return chains
}

func parseChain(line string) (c chain) {
	if rest, found := strings.CutPrefix(line, "in "); found {
		c.parent, line, _ = strings.Cut(rest, ":")
	}
	for layer := range strings.SplitSeq(line, "->") {
		var folders []string
		for name := range strings.SplitSeq(layer, ",") {
			folders = append(folders, path.Join(c.parent, strings.TrimSpace(name)))
		}
		c.layers = append(c.layers, folders)
	}
	return c
}

// layerOf returns the index of the layer that contains a package, or -1.
func (c chain) layerOf(pkg string) int {
	return slices.IndexFunc(c.layers, func(folders []string) bool {
		return slices.ContainsFunc(folders, func(folder string) bool { return within(pkg, folder) })
	})
}

// An importGraph maps each of our packages to those of ours that it imports.
type importGraph map[string][]string

func graphOf(all []listedPackage) importGraph {
	graph := make(importGraph)
	for _, p := range all {
		graph[p.path()] = nil
		for _, imported := range p.Imports {
			if inner, ours := strings.CutPrefix(imported, module+"/"); ours {
				graph[p.path()] = append(graph[p.path()], inner)
			}
		}
	}
	return graph
}

// linkedBy returns a package and everything that it imports, directly or not.
func (g importGraph) linkedBy(pkg string) []string {
	linked := []string{pkg}
	for i := 0; i < len(linked); i++ {
		for _, imported := range g[linked[i]] {
			if !slices.Contains(linked, imported) {
				linked = append(linked, imported)
			}
		}
	}
	return linked
}

// against returns the imports that run against a chain's arrows.
func (g importGraph) against(c chain) (faults []string) {
	for pkg := range g {
		own := c.layerOf(pkg)
		if own < 0 || pkg == moduleTestPackage {
			continue
		}
		for _, linked := range g.linkedBy(pkg) {
			if other := c.layerOf(linked); other >= 0 && other < own {
				faults = append(faults, pkg+" depends on "+linked)
			}
		}
	}
	return faults
}

func TestArrows(t *testing.T) {
	t.Parallel()
	graph := graphOf(packages(t))
	for _, c := range documentedChains(t) {
		for _, fault := range graph.against(c) {
			t.Error(fault)
		}
		for _, folder := range slices.Concat(c.layers...) {
			if _, err := os.Stat(filepath.Join(root(t), folder)); err != nil {
				t.Errorf("docs/design/architecture.md names a missing folder: %v", err)
			}
		}
	}
}

func TestOrderedFoldersPlaceEveryPackage(t *testing.T) {
	t.Parallel()
	chains := documentedChains(t)
	for pkg := range graphOf(packages(t)) {
		ordered, placed := false, false
		for _, c := range chains {
			if c.parent != "" && within(pkg, c.parent) {
				ordered = true
				placed = placed || c.layerOf(pkg) >= 0
			}
		}
		if ordered && !placed {
			t.Errorf("docs/design/architecture.md draws no arrow to or from %s", pkg)
		}
	}
}

func TestIndirectImportAgainstAnArrowIsFound(t *testing.T) {
	t.Parallel()
	graph := importGraph{"x/top": {"x/side"}, "x/side": nil, "x/low/sub": {"other"}, "other": {"x/side"}}
	got := graph.against(parseChain("in x: top, side -> low\n"))
	if want := []string{"x/low/sub depends on x/side"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
