package lease

import (
	"maps"
	"time"
)

// minThrottledUsers is the number of users in a row from which a backend's request for a pause concerns everybody.
const minThrottledUsers = 3

// userPause describes a user for whom a backend has asked for a pause, and has not answered since.
type userPause struct {
	until time.Time
	streak
}

// pauseUser holds back the renewals of a user, and returns the pause for all others. A rate limit may be per user, and
// must then not delay the revocation of others.
func (b *backend) pauseUser(user string, now time.Time, pause time.Duration) time.Duration {
	maps.DeleteFunc(b.pausedUsers, func(_ string, p userPause) bool { return now.Sub(p.until) > maxRetryAfter })
	p, repeated := b.pausedUsers[user]
	answersOthers := b.renewed.After(p.lastFailure)
	if answersOthers && !now.Before(p.until) {
		p.noteFailure(now)
	}
	p.until = now.Add(pause)
	b.pausedUsers[user] = p
	if repeated {
		return 0
	}
	b.throttledUsers++
	if b.throttledUsers < minThrottledUsers && pause > maxInterval {
		return 0
	}
	return pause
}

func (b *backend) isUserPaused(user string, now time.Time) bool {
	return now.Before(b.pausedUsers[user].until)
}

// noteAnswerFor forgets a user's pause once it is over.
func (b *backend) noteAnswerFor(user string, now time.Time) {
	b.throttledUsers = 0
	if b.isUserPaused(user, now) {
		b.pausedUsers[user] = userPause{until: b.pausedUsers[user].until}
	} else {
		delete(b.pausedUsers, user)
	}
}
