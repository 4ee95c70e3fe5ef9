package delivery

import (
	"cmp"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/core/pause"
)

// A tenant's publishers on this server run its deliver transforms, and so keep their pace. Those on other servers are
// paused while the backlog is long.

const (
	// Publishers pause when the backlog is large, or has the account's memory limit divided by pauseDivisor. The rest
	// of the budget is for the messages that are already on their way.
	pauseDivisor = 8
	// maxBacklogPauses is the number of pauses for one backlog above which a further one covers all subjects.
	maxBacklogPauses = 64
)

// backlogPause is a subject on which a server has been asked to pause.
type backlogPause struct{ server, subject string }

func (b *transformBacklog) needsPauseLocked() bool {
	limit := budget.Payer{Account: b.worker.budget}.MaxMemory()
	return b.bytes > min(cmp.Or(limit/pauseDivisor, largeBacklog), largeBacklog)
}

// pausePublishersLocked asks the server behind s to pause the publishers of an entry, if they are the tenant's own.
func (b *transformBacklog) pausePublishersLocked(s *Source, e *backlogEntry) {
	fromCluster := s.peer != nil && s.leaf == nil
	if !fromCluster || e.origin != e.account() || !b.needsPauseLocked() {
		return
	}
	key := backlogPause{s.peer.peer.ID, e.receivers[0].sub.subject}
	if !b.paused[key] && len(b.paused) >= maxBacklogPauses {
		key.subject = ">"
	}
	if b.paused[key] {
		return
	}
	if b.paused == nil {
		b.paused = make(map[backlogPause]bool)
	}
	if b.room == nil {
		b.room = make(chan struct{})
	}
	b.paused[key] = true
	request := pause.Request{Account: e.origin.name, Subject: key.subject, Backlog: b.worker.id}
	go b.holdPause(s.dispatcher, key, request, b.room)
}

func (b *transformBacklog) holdPause(d *Dispatcher, key backlogPause, p pause.Request, room <-chan struct{}) {
	d.pauses.PauseUntil(key.server, p, room)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.paused, key)
}

// resumePublishersLocked ends the pauses if the backlog is short again.
func (b *transformBacklog) resumePublishersLocked() {
	if b.room != nil && !b.needsPauseLocked() {
		close(b.room)
		b.room = nil
	}
}
