package rowstore

import (
	"crypto/rand"
	"sync"
	"time"
)

// A server opens its stores one after the other. If they all had the same owner, and that has died, one unanswered
// question is enough for all of them.

const (
	// silenceMemory is how long an unanswered question counts. A process that was frozen may wake again.
	silenceMemory = time.Minute
	// processTokenSize is the length of the part of a holder's token that identifies its process.
	processTokenSize = 13
	// tokenSize is the length of the random part of a token.
	tokenSize = 26
)

// processToken begins the tokens of all holders in this process.
var processToken = rand.Text()[:processTokenSize]

func newToken() string { return processToken + rand.Text()[processTokenSize:tokenSize] }

func (h holder) process() string { return h.token[:min(len(h.token), processTokenSize)] }

// silentProcesses maps the token of a process to the time at which it has left a question of this one unanswered.
var silentProcesses sync.Map

// noteSilence records that the holder has not answered.
func (h holder) noteSilence() {
	if h.process() != processToken {
		silentProcesses.Store(h.process(), time.Now())
	}
}

// wasSilent reports whether the holder's process has just left a question unanswered, in any store.
func (h holder) wasSilent() bool {
	at, found := silentProcesses.Load(h.process())
	return found && time.Since(at.(time.Time)) < silenceMemory
}
