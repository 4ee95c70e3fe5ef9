package architecture

import (
	"slices"
	"testing"
)

func TestOnlyOnePackageMakesPathsAbsolute(t *testing.T) {
	t.Parallel()
	exempt := []string{"internal/base/abspath", "sdk", "examples", "test", "deploy"}
	for _, p := range packages(t) {
		if slices.ContainsFunc(exempt, func(folder string) bool { return within(p.path(), folder) }) {
			continue
		}
		for _, path := range p.files() {
			if mentions(parse(t, path), "filepath.Abs") {
				t.Errorf("%s calls filepath.Abs, which follows \"..\" from a link; use internal/base/abspath", path)
			}
		}
	}
}
