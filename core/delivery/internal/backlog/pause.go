package backlog

import (
	"cmp"

	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/internal/base/budget"
)

// A tenant's publishers on this server run its deliver transforms, and so keep their pace. Those on other servers are
// paused while the backlog is long.

const (
	// Publishers pause when the backlog is large, or has the account's memory limit divided by pauseDivisor. The rest
	// of the budget is for the messages that are already on their way.
	pauseDivisor = 8
	// maxPauses is the number of pauses for one backlog above which a further one covers all subjects.
	maxPauses = 64
)

// Publishers are the clients on the server with an ID that publish on a subject.
type Publishers struct{ Server, Subject string }

func (b *Queue) needsPauseLocked() bool {
	if b.isBounded {
		return b.bytes > b.boundedSize()/boundedPauseDivisor
	}
	limit := budget.Payer{Account: b.budget}.MaxMemory()
	return b.bytes > min(cmp.Or(limit/pauseDivisor, largeBacklog), largeBacklog)
}

// pausePublishersLocked asks another server to pause some publishers, if the backlog is long.
func (b *Queue) pausePublishersLocked(key Publishers) {
	if key == (Publishers{}) || !b.needsPauseLocked() {
		return
	}
	if !b.paused[key] && len(b.paused) >= maxPauses {
		key.Subject = ">"
	}
	if b.paused[key] {
		return
	}
	if b.paused == nil {
		b.paused = make(map[Publishers]bool)
	}
	if b.room == nil {
		b.room = make(chan struct{})
	}
	b.paused[key] = true
	go b.holdPause(key, b.room)
}

func (b *Queue) holdPause(key Publishers, room <-chan struct{}) {
	b.worker.PauseUntil(key.Server, pause.Request{Account: b.account, Subject: key.Subject, Backlog: b.id}, room)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.paused, key)
}

// resumePublishersLocked ends the pauses if the backlog is short again.
func (b *Queue) resumePublishersLocked() {
	if b.room != nil && !b.needsPauseLocked() {
		close(b.room)
		b.room = nil
	}
}
