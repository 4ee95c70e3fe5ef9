package pattern_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
)

func TestPatternsNearTheLimitsCompileAndMatch(t *testing.T) {
	t.Parallel()
	for source, length := range map[string]int{
		"^" + strings.Repeat("a", pattern.MaxLength-1):                  pattern.MaxLength - 1,
		"^" + strings.Repeat("a{999}", 10):                              9990,
		"(?i)" + strings.Repeat(`[a-\x{600}]`, pattern.MaxFoldedRanges): pattern.MaxFoldedRanges,
	} {
		p, err := pattern.Compile(source, budget.Payer{}.NewLease())
		if err != nil || !p.MatchString(strings.Repeat("a", length)) {
			t.Errorf("%.30s does not match: %v", source, err)
		}
	}
}
