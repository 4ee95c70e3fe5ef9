package outage

import (
	"sync"
	"time"
)

// noteMemory is how long a noted failure counts.
const noteMemory = time.Minute

type noteKey struct{}

type note struct {
	cause error // nil after a success
	at    time.Time
}

// Note records the result of a request to a backend in the notes of an authenticator. It is for a driver that decides
// most logins from a cache, whose successes would hide an outage.
func Note(notes *sync.Map, err error, now time.Time) { notes.Store(noteKey{}, note{err, now}) }

// Noted returns the error of the latest request that was given to [Note], unless that is over a minute old.
func Noted(notes *sync.Map, now time.Time) error {
	value, _ := notes.Load(noteKey{})
	if latest, found := value.(note); found && now.Sub(latest.at) < noteMemory {
		return latest.cause
	}
	return nil
}
