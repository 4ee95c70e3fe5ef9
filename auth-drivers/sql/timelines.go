package sql

import (
	"fmt"
	"slices"
	"sync"
)

// timelines remembers the latest timeline of each PostgreSQL system, in notes that outlast a reload. So a former
// primary is known as one also while its successor is down.
type timelines struct{ notes *sync.Map }

// timelineNote is the key of a system's sighting.
type timelineNote struct{ system string }

// sighting is a timeline, and a host that has had it.
type sighting struct {
	address
	timeline uint64
}

func (t timelines) latest(system string) sighting {
	note, _ := t.notes.Load(timelineNote{system})
	seen, _ := note.(sighting)
	return seen
}

// update records the answers of all listed hosts. An earlier sighting no longer counts if all hosts have answered, as
// after a restore from a backup, or if its host is no longer listed.
func (t timelines) update(answers []answer) {
	isComplete := !slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil })
	latest := make(map[string]sighting)
	for _, a := range answers {
		if a.Timeline > latest[a.system].timeline {
			latest[a.system] = sighting{a.address, a.Timeline}
		}
	}
	for system, now := range latest {
		before := t.latest(system)
		isListed := slices.ContainsFunc(answers, func(a answer) bool { return a.address == before.address })
		if isComplete || !isListed || now.timeline > before.timeline {
			t.notes.Store(timelineNote{system}, now)
		}
	}
}

// successorOf returns what shows that a host is a former primary, or nil.
func (t timelines) successorOf(a answer) *sighting {
	latest := t.latest(a.system)
	if a.Standby || a.Timeline == 0 || a.Timeline >= latest.timeline {
		return nil
	}
	return &latest
}

// refuse returns the reason for not using a former primary.
func (s *sighting) refuse(former answer) error {
	return fmt.Errorf("%s is a former primary: it has timeline %d, and %s has had %d. Bring the current primary back. "+
		"To give its changes up, take %[3]s out of dsn", former.address, former.Timeline, s.address, s.timeline)
}
