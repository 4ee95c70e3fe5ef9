package webhooks

import "time"

// maxWaiting is how many messages beyond its concurrency a server holds: fetched ahead, or in search of one that the
// receiver takes. It leaves most of the default max_ack_pending to other servers, whose path to the receiver may work.
const maxWaiting = 256

// admission is a snapshot of a breaker. It decides which delivery starts next, and how many messages are pulled.
type admission struct {
	streak
	succeededAt, reloadedAt tick
}

// isOpen reports whether only probes are sent.
func (a admission) isOpen() bool { return a.latest.isOutage() || !a.heldUntil.IsZero() }

// needsProbe reports whether an event can be sent only as a probe, of which one is open at a time.
func (a admission) needsProbe(t *trial) bool { return a.isOpen() || t.failedAt > a.succeededAt }

func (a admission) dueAt(t *trial) time.Time {
	due := a.heldUntil
	if t.failedAt > a.reloadedAt {
		due = later(due, t.notBefore)
	}
	switch {
	case !a.needsProbe(t):
		return due
	case t.isUntried():
		return later(due, a.untriedAt)
	}
	return later(due, a.repeatAt)
}

// next returns the index of the delivery to start. If there is none, it returns -1 and the time until the next look.
func (a admission) next(queue []*delivery, isProbing bool) (index int, wait time.Duration) {
	index = -1
	wait = maxProbeDelay
	now := time.Now()
	for i, d := range queue {
		if isProbing && a.needsProbe(&d.trial) {
			continue
		}
		switch due := a.dueAt(&d.trial); {
		case due.After(now):
			wait = min(wait, due.Sub(now))
		case !a.prefersUntried || d.trial.isUntried():
			return i, 0
		case index < 0:
			index = i
		}
	}
	return index, wait
}

// demand returns how many messages to pull, for the free slots and ahead of them. Those that wait for a repeat count
// for neither.
func (a admission) demand(queue []*delivery, busySlots, concurrency, ahead int) int {
	held, wanted := len(queue)+busySlots, concurrency-busySlots+ahead
	if a.latest == unreachable && held > 0 {
		return 0 // another message would fare no better
	}
	if a.isOpen() || a.isSlow() {
		ahead = 0
		wanted = min(wanted, 1)
	}
	for _, d := range queue {
		if d.trial.isUntried() {
			wanted--
		}
	}
	if wanted < ahead/2 {
		return 0 // a later pull gets more at once
	}
	return min(wanted, concurrency+maxWaiting-held)
}
