package issuetime

import "time"

const (
	maxSkew = time.Minute // a time further ahead comes from a wrong clock
	maxAge  = time.Hour   // of a JWT that replaces one from a wrong clock
)

// Outdated reports whether a stored JWT rules out another. Their issue times are in Unix seconds.
func Outdated(issued, stored int64, now time.Time) bool {
	return issued < stored && !Corrects(issued, stored, now)
}

// Corrects reports whether a stored JWT is dated in the future, and the other was issued recently. Without this
// exception, one wrong clock would block revocations. The limit on the age still keeps outdated copies out.
func Corrects(issued, stored int64, now time.Time) bool {
	isRecent := now.Add(-maxAge).Unix() <= issued && !InFuture(issued, now)
	return InFuture(stored, now) && isRecent
}

// InFuture reports whether an issue time is further ahead than clocks usually differ.
func InFuture(issued int64, now time.Time) bool { return issued > now.Add(maxSkew).Unix() }
