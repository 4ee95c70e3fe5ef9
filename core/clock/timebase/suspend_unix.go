//go:build linux || darwin

package timebase

import (
	"time"

	"golang.org/x/sys/unix"
)

// systemSuspended returns the time in suspend since the boot.
func systemSuspended() time.Duration {
	var elapsed, awake unix.Timespec
	if unix.ClockGettime(elapsedClock, &elapsed) != nil || unix.ClockGettime(awakeClock, &awake) != nil {
		return 0
	}
	return time.Duration(elapsed.Nano() - awake.Nano())
}
