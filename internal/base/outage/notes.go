package outage

import (
	"sync"
	"time"
)

type noteKey struct{}

type note struct {
	cause error // nil after a success
	at    time.Time
}

// Note records the result of a request to a backend in the notes of an authenticator. It is for a driver that decides
// most logins from a cache, whose successes would hide an outage.
func Note(notes *sync.Map, err error, now time.Time) { notes.Store(noteKey{}, note{err, now}) }

// Noted returns the time and the result of the latest request that was given to [Note].
func Noted(notes *sync.Map) (at time.Time, cause error) {
	value, _ := notes.Load(noteKey{})
	latest, _ := value.(note)
	return latest.at, latest.cause
}
