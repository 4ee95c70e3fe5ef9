//go:build integration

package deployments

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestDeploymentWarnsOfWhatMQTTStoresBeforeAMask(t *testing.T) {
	t.Parallel()
	const warning = "stored copies of messages keep the original"
	p := startSingle(t, jetStream+block+fmt.Sprintf("mqtt { listen: %q }", freeport.Addr(t)))
	if result := p.as("app").deploy(mapping("rename", "a", "b"), nil); len(result.Warnings) > 0 {
		t.Errorf("warnings for a mapping: %q", result.Warnings)
	}
	result := p.as("app").deploy(scriptOn("ingest", "orders.>"), scriptOf(t, `export default m => ({data: "x"})`))
	if len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], warning) {
		t.Errorf("warnings for a mask: %q", result.Warnings)
	}
	p.WaitFor(warning)
}
