//go:build integration

package deployments

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestDeploymentWarnsThatCallersOfAModuleBypassIt(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block+fmt.Sprintf("modules { httpapi { listen: %q } }", freeport.Addr(t)))
	app := p.as("app")
	result := app.deploy(with(mapping("rename", "a", "b"), `"kinds": "STANDARD"`), nil)
	if len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], "kinds lacks MODULE") {
		t.Errorf("warnings for kinds: %q", result.Warnings)
	}
	result = app.deploy(with(mapping("rename", "a", "b"), `"except_kinds": "LEAFNODE"`), nil)
	if len(result.Warnings) > 0 {
		t.Errorf("warnings for except_kinds: %q", result.Warnings)
	}
}
