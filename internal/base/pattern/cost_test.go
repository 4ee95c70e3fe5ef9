package pattern_test

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

//nolint:paralleltest // it measures the heap
func TestLeaseCoversTheMemoryOfPatterns(t *testing.T) {
	const copies, noise = 2, 64 << 10
	text := strings.Repeat("a", 50)
	for _, source := range []string{
		`a`, `^\pL{1,400}7$`, `^\pL{1,4}7$`, `^[a-z]{1,400}$`, `(?i)\pL{1000}`, strings.Repeat(`(a?)`, 1000),
		strings.Repeat(`\pL`, 200), strings.Repeat(`[\pL\pN]`, 100), strings.Repeat(`(a|bc){1,40}`, 50),
		strings.Repeat(`a*`, 2000), `^` + strings.Repeat(`[^a]b`, 190),
	} {
		var budgets budget.Table
		var all []*pattern.Pattern
		before := liveHeap()
		for range copies {
			p, err := pattern.Compile(source, budgets.Of("A").NewLease())
			if err != nil {
				t.Fatalf("%.30s: %v", source, err)
			}
			p.MatchString(text)
			all = append(all, p)
		}
		used, charged := liveHeap()-before, budgets.Usage()["A"].Memory
		if testsize.MeasuresMemory() && used > charged+noise {
			t.Errorf("%.30s takes %d bytes, and %d are charged", source, used/copies, charged/copies)
		}
		runtime.KeepAlive(all)
	}
}

func TestPatternsThatAreSlowToParseAreRefusedUnlessStored(t *testing.T) {
	t.Parallel()
	source := `(?i)` + strings.Repeat(`[a-\x{600}]`, pattern.MaxFoldedRanges+1)
	_, err := pattern.Compile(source, budget.Payer{}.NewLease())
	if !errors.Is(err, pattern.ErrFoldedRanges) {
		t.Errorf("a new pattern gets %v", err)
	}
	_, err = pattern.Compile(source, budget.Payer{Committed: true}.NewLease())
	if err != nil {
		t.Errorf("a stored pattern gets %v", err)
	}
}

// compare checks that a pattern means what it does to package regexp. The groups before it make Compile rewrite it.
func compare(t *testing.T, source, text string) {
	source = "()()()()()" + source
	want, wantErr := regexp.Compile(source)
	got, err := pattern.Compile(source, nil)
	switch {
	case err != nil && wantErr == nil && !strings.Contains(err.Error(), " than "):
		t.Errorf("%q is refused: %v", source, err)
	case err == nil && wantErr != nil:
		t.Errorf("%q is accepted despite %v", source, wantErr)
	case err == nil && got.MatchString(text) != want.MatchString(text):
		t.Errorf("%q gives %v for %q", source, got.MatchString(text), text)
	}
}

func TestRewrittenPatternsMatchTheSameTexts(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	join := func(n int, pieces ...string) string {
		var b strings.Builder
		for range random.IntN(n) {
			b.WriteString(pieces[random.IntN(len(pieces))])
		}
		return b.String()
	}
	for range 5000 {
		source := join(8, `(`, `)`, `(a)`, `(?:`, `(?i)`, `(?P<n>`, `(?<m>`, `[`, `]`, `[^`, `[:alpha:]`, `[:`, `:]`,
			`\(`, `\\`, `\Q`, `\E`, `a`, `?`, `:`, `|`, `^`, `$`, `-`)
		compare(t, source, join(5, "a", "A", "(", ")", "?", ":", "]", `\`))
	}
}

func FuzzCompile(f *testing.F) {
	f.Add(`(a)[(]\Q(\E\((?P<n>b)`, "a(((b")
	f.Fuzz(compare)
}
