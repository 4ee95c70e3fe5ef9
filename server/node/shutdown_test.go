package node

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/module/wiring"
)

func TestTheManualHasThePhasesOfAShutdownWithTheirLimits(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/daemon/shutdown.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented, want []string
	for _, row := range regexp.MustCompile(`(?m)^\| \d\. ([a-z ]+) \| (\d+) s \|`).FindAllSubmatch(page, -1) {
		documented = append(documented, fmt.Sprintf("%s %s", row[1], row[2]))
	}
	for _, p := range usualPhases {
		want = append(want, fmt.Sprint(p.name, " ", (wiring.ShutdownTimeout-p.reserve).Seconds()))
	}
	if !slices.Equal(documented, want) {
		t.Errorf("the manual has %q, want %q", documented, want)
	}
	for _, p := range askingPhases {
		if !regexp.MustCompile(p.name).Match(page) {
			t.Errorf("the manual lacks the phase %q", p.name)
		}
	}
}
