//go:build integration

package deployments

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestMaskOnIngestIsDeployedOnlyIfMQTTMayStoreOriginals(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block+fmt.Sprintf("mqtt { listen: %q }", freeport.Addr(t)))
	if result := p.as("app").deploy(mapping("rename", "a", "b"), nil); len(result.Warnings) > 0 {
		t.Errorf("warnings for a mapping: %q", result.Warnings)
	}
	request, code := scriptOn("ingest", "orders.>"), scriptOf(t, `export default m => ({data: "x"})`)
	_, err := p.as("app").Deploy(t.Context(), request, code)
	if err == nil || !strings.Contains(err.Error(), "--except '$MQTT.>'") {
		t.Errorf("the deployment ends with %v", err)
	}
	request.Options["except"] = []byte(`"$MQTT.>"`)
	if result := p.as("app").deploy(request, code); len(result.Warnings) > 0 {
		t.Errorf("warnings after the edit: %q", result.Warnings)
	}
}
