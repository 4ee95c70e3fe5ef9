package architecture

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// secondsIn returns the number that a pattern captures in a file of the folder deploy.
func secondsIn(t *testing.T, file, pattern string) time.Duration {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), "deploy", file))
	if err != nil {
		t.Fatal(err)
	}
	matches := regexp.MustCompile(pattern).FindAllSubmatch(text, -1)
	if len(matches) != 1 {
		t.Fatalf("%s has %d matches of %s, want 1", file, len(matches), pattern)
	}
	seconds, err := strconv.Atoi(string(matches[0][1]))
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(seconds) * time.Second
}

func TestDeploymentsAllowLameDuckModeAndAWholeShutdown(t *testing.T) {
	t.Parallel()
	const margin = 5 * time.Second // for the signal, the notice and the exit
	for name, allowed := range map[string]time.Duration{
		"the unit": secondsIn(t, "systemd/trellis.service", `(?m)^TimeoutStopSec=(\d+)`) -
			config.Default().LameDuck.Duration,
		"the chart": secondsIn(t, "helm/trellis/templates/statefulset.yaml",
			`terminationGracePeriodSeconds: {{ add .Values.lameDuck.durationSeconds (\d+) }}`),
		"the compose file": secondsIn(t, "compose/compose.yaml", `stop_grace_period: (\d+)s`) -
			secondsIn(t, "compose/config/trellis.conf", `lame_duck_duration: "(\d+)s"`),
	} {
		if needed := wiring.ShutdownTimeout + margin; allowed < needed {
			t.Errorf("%s allows %v after lame duck mode, and a shutdown may need %v", name, allowed, needed)
		}
	}
}
