//go:build integration

package deploy

import (
	"regexp"
	"testing"
)

// With MemoryDenyWriteExecute, wazero cannot compile and falls back to its interpreter.
func TestUnitLetsWASMPluginsBeCompiled(t *testing.T) {
	t.Parallel()
	if line := regexp.MustCompile(`(?m)^MemoryDenyWriteExecute=(yes|true|on|1)$`).FindString(unit(t)); line != "" {
		t.Errorf("the unit says %s", line)
	}
}
