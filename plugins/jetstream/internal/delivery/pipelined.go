package delivery

import "github.com/trellismq/trellis/plugins/jetstream/api"

// The requests that one connection pipelines get what they would get one by one. In a replicated stream each read waits
// for a commit, so they share a read wherever that gives the same result. Only their priorities may reorder them.

// AdmitPipelined queues a request behind the last admitted one, for which no messages have been read yet. It returns
// false if the outcome depends on that read. The caller must then do it, and use Admit. It keeps inbox.
func (p *Pull) AdmitPipelined(options api.PullRequest, inbox []byte, paused bool, now int64) bool {
	if paused || !p.canShareRead(&options) {
		return false
	}
	r := newRequest(options, inbox, now)
	if r.Priority == p.lastAdmitted.Priority {
		r.predecessor = p.lastAdmitted
		r.catchUps = p.catchUps
	}
	p.admit(r, now)
	return true
}

func (p *Pull) canShareRead(r *api.PullRequest) bool {
	last := p.lastAdmitted
	if last == nil || !last.queued || !sameEligibility(r, &last.PullRequest) {
		return false
	}
	if r.Priority != last.Priority && !p.hasMessagesForAll(r) {
		return false
	}
	mayBeRejected := p.queue.length >= p.config.MaxWaiting || p.checkLimits(r) != ""
	pinIsFree := p.config.PriorityPolicy == api.PriorityPinned && p.pin.id == ""
	if mayBeRejected || pinIsFree {
		return false
	}
	return !r.NoWait || p.readDecidesNoWait(r)
}

func sameEligibility(a, b *api.PullRequest) bool {
	sameThresholds := a.MinPending == b.MinPending && a.MinAckPending == b.MinAckPending
	return a.ID == b.ID && sameThresholds
}

// hasMessagesForAll reports whether the backlog fills r and all waiting requests, in whichever order they are served.
func (p *Pull) hasMessagesForAll(r *api.PullRequest) bool {
	state := p.consumer.State()
	return state.Remaining+uint64(state.Queued) >= uint64(p.queue.messages)+uint64(r.Batch)
}

// readDecidesNoWait reports whether a no_wait request needs no status on arrival: either there are messages for it, or
// the waiting requests will take them all, after which CaughtUp ends it.
func (p *Pull) readDecidesNoWait(r *api.PullRequest) bool {
	state := p.consumer.State()
	available := state.Remaining + uint64(state.Queued)
	if available > uint64(p.queue.messages) {
		return true
	}
	limit := p.config.MaxAckPending
	exceedsAckLimit := limit > 0 && uint64(state.Pending)+state.Remaining > uint64(limit)
	mayBeIneligible := r.ID != p.pin.id || r.MinPending > 0 || r.MinAckPending > 0
	return available > 0 && !exceedsAckLimit && !mayBeIneligible && !p.pacer.active()
}

// awaitsPredecessor reports whether the request that r was pipelined behind has yet to get the messages of one read.
func (p *Pull) awaitsPredecessor(r *request) bool {
	earlier := r.predecessor
	if earlier == nil {
		return false
	}
	received := earlier.Batch - earlier.messagesLeft
	return earlier.queued && received < MaxBatch && r.catchUps == p.catchUps
}
