package timebase

import "golang.org/x/sys/unix"

// The system's clocks with and without the time in suspend.
const (
	elapsedClock = unix.CLOCK_MONOTONIC_RAW
	awakeClock   = unix.CLOCK_UPTIME_RAW
)
