package plugin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestResultsAreReadFromInterleavedOutput(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z_(:)/]{1,6}`), 1, 4, rapid.ID).Draw(t, "names")
		output := "=== RUN   top\n"
		var want []testResult
		for _, name := range names {
			output += fmt.Sprintf("=== RUN   top/%s\n=== PAUSE top/%[1]s\n", name)
			want = append(want, testResult{Name: name, Result: rapid.SampledFrom([]string{"pass", "fail", "skip"}).Draw(t, "")})
		}
		for _, i := range rapid.SliceOf(rapid.IntRange(0, len(names)-1)).Draw(t, "writers") {
			line := "a.go:1: " + rapid.StringMatching(`[ -~]*`).Draw(t, "line") + "\n"
			output += fmt.Sprintf("=== NAME  top/%s\n    %s", names[i], line)
			want[i].Output += line
		}
		output += "--- FAIL: top (0.01s)\n"
		for _, r := range want {
			output += fmt.Sprintf("    --- %s: top/%s (0.00s)\n", strings.ToUpper(r.Result), r.Name)
		}
		if !slices.EqualFunc(parseResults(output), want, func(a *testResult, b testResult) bool { return *a == b }) {
			t.Errorf("%s is not read as %v", output, want)
		}
	})
}

func FuzzParseResults(f *testing.F) {
	f.Add("=== RUN   a/b\n    text\n    --- PASS: a/b (0.00s)\n")
	f.Fuzz(func(t *testing.T, output string) {
		for _, r := range parseResults(output) {
			if r.Result == "pass" && !strings.Contains(output, "--- PASS: ") {
				t.Errorf("%q passes without a result", r.Name)
			}
		}
	})
}
