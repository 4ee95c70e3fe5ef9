package runner

import "errors"

// Limits, in bytes, on the messages inside blocking transform calls. A call beyond them fails without being made.
const (
	maxBlockedPerAccount = 16 << 20
	maxBlocked           = 64 << 20
)

// ErrBlockedBytes is the failure of a call for which ReserveBlocked has no room.
var ErrBlockedBytes = errors.New("too many bytes wait for transformers")

// ReserveBlocked reports whether n more bytes of an account may enter a blocking call.
func (r *Runner) ReserveBlocked(a *Account, n int64) bool {
	own := a.blockedBytes.Add(n)
	all := r.blockedBytes.Add(n)
	if own <= maxBlockedPerAccount && all <= maxBlocked {
		return true
	}
	r.ReleaseBlocked(a, n)
	return false
}

// HasRoomForBatch reports whether n more bytes of an account leave half of the limits to calls with one message.
func (r *Runner) HasRoomForBatch(a *Account, n int64) bool {
	return a.blockedBytes.Load()+n <= maxBlockedPerAccount/2 && r.blockedBytes.Load()+n <= maxBlocked/2
}

// ReleaseBlocked undoes ReserveBlocked.
func (r *Runner) ReleaseBlocked(a *Account, n int64) {
	a.blockedBytes.Add(-n)
	r.blockedBytes.Add(-n)
}
