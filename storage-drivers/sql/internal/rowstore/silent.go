package rowstore

import (
	"sync"
	"time"
)

// A server opens its stores one after the other. If they all had the same owner, and that has died, one unanswered
// question is enough for all of them.

// silenceMemory is how long an unanswered question counts. It is short because a process ID can be used again.
const silenceMemory = time.Minute

// process identifies the process of a holder, in all the stores that it has opened.
type process struct {
	pid  int
	pids string
}

func (h holder) process() process { return process{h.pid, h.pids} }

// silentProcesses maps a process to the time at which this one has taken a store from it, for lack of an answer.
var silentProcesses sync.Map

// noteSilence records that another holder has not answered this one.
func (h holder) noteSilence(other holder) {
	isKnownStranger := other.pids != "" && other.process() != h.process()
	if isKnownStranger {
		silentProcesses.Store(other.process(), time.Now())
	}
}

// wasSilent reports whether the holder's process has just left a question unanswered, in any store.
func (h holder) wasSilent() bool {
	at, found := silentProcesses.Load(h.process())
	return found && time.Since(at.(time.Time)) < silenceMemory
}
