package timebase

import "golang.org/x/sys/unix"

// The system's clocks with and without the time in suspend.
const (
	elapsedClock = unix.CLOCK_BOOTTIME
	awakeClock   = unix.CLOCK_MONOTONIC
)
