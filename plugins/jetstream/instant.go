package jetstream

import (
	"math"
	"time"
)

// never is a time that does not come.
const never = math.MaxInt64

// instantAfter is a while after a time, both Unix ns; never if that is too far to be counted.
func instantAfter(at int64, d time.Duration) int64 { return at + min(int64(d), never-at) }

// instantOf is a time in Unix ns: 0 for none, and never for one that is too far to be counted.
func instantOf(t time.Time) int64 { return max(0, int64(t.Sub(time.Unix(0, 0)))) }
