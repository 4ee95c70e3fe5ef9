//go:build !linux

package hostid

import (
	"os"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// File returns a text that is the same only for the same path on a machine of the same name, or "".
func File(path string) string {
	machine, machineErr := os.Hostname()
	absolute, pathErr := abspath.Of(path)
	if path == "" || machineErr != nil || pathErr != nil {
		return ""
	}
	return machine + " " + absolute
}
