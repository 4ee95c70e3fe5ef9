package pattern_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/pattern"
)

func TestSizeCountsRepetitions(t *testing.T) {
	t.Parallel()
	p, err := pattern.Compile(`^(abc){100}$`, nil)
	if err != nil || p.Size < 300 || !p.MatchString(strings.Repeat("abc", 100)) {
		t.Errorf("got %+v, %v", p, err)
	}
}

func TestLargePatternsAreRefused(t *testing.T) {
	t.Parallel()
	for want, source := range map[string]string{
		"longer than 4096 bytes":       strings.Repeat("a", pattern.MaxLength+1),
		"more than 20000 instructions": strings.Repeat("a{1000}b{1000}", 100),
		"missing closing )":            "(",
	} {
		if _, err := pattern.Compile(source, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
