package invariant

import "fmt"

// Check panics if checks are enabled and a condition is false. Guard a costly condition with [Enabled].
func Check(holds bool, format string, args ...any) {
	if Enabled && !holds {
		panic("invariant violated: " + fmt.Sprintf(format, args...))
	}
}
