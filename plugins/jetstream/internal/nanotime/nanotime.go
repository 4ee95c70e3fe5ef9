package nanotime

import (
	"math"
	"time"
)

// Never is later than every other time.
const Never = math.MaxInt64

// Add returns t+d, or Never if the sum overflows.
func Add(t int64, d time.Duration) int64 { return t + min(int64(d), Never-t) }

// From converts a time. It returns 0 for the zero time and other times before 1970, and Never on overflow.
func From(t time.Time) int64 { return max(0, int64(t.Sub(time.Unix(0, 0)))) }

// ToTime converts to a UTC time. It returns the zero time for 0.
func ToTime(t int64) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.Unix(0, t).UTC()
}

// Clamp limits a time to those that fit in Unix nanoseconds. The result is never the zero time, which would mean none.
func Clamp(t time.Time) time.Time {
	if earliest := time.Unix(0, math.MinInt64); t.Before(earliest) {
		return earliest
	}
	if latest := time.Unix(0, Never); t.After(latest) {
		return latest
	}
	return t
}
