package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestBaselineComesFirstAndAloneLosesItsFastPaths(t *testing.T) {
	t.Parallel()
	current, old := os.Args[0], t.TempDir() // the files are not run
	for _, test := range []struct {
		args        []string
		path, title string
	}{
		{[]string{"-baseline", old}, old, "baseline"},
		{[]string{"-disable", "a,b"}, current, "trellis without a,b"},
		{[]string{"-baseline", old, "-disable", "all"}, old, "baseline without all"},
	} {
		o, err := parseOptions(append(test.args, "-trellis", current), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		programs, err := o.programs(t.Context(), t.TempDir())
		if err != nil || len(programs) != 2 {
			t.Fatalf("%q: %v, %v", test.args, programs, err)
		}
		if first := programs[0]; filepath.Base(first.path) != filepath.Base(test.path) || first.title() != test.title {
			t.Errorf("%q: the baseline is %q at %s", test.args, first.title(), first.path)
		}
		if second := programs[1]; second.title() != trellisName {
			t.Errorf("%q: it is compared with %q", test.args, second.title())
		}
	}
}
