//go:build !linux && !darwin

package timebase

import "time"

// systemSuspended returns 0, so time in suspend counts only if the monotonic clock counts it.
func systemSuspended() time.Duration { return 0 }
