package delivery

import "github.com/trellismq/trellis/plugins/jetstream/api"

// A consumer may fetch messages for pull requests before it admits them. That needs requests whose admission and share
// do not depend on the consumer's state.

// AllowsFetchAhead reports whether any waiting request takes any message, and waits if there is none.
func (p *Pull) AllowsFetchAhead() bool {
	return p.config.PriorityPolicy == api.PriorityNone && !p.pacer.active() && p.queue.noWait == 0 &&
		p.aside.waiting == 0
}

// WillAdmit reports whether a request is certain to be queued after so many earlier ones, whatever those get. It needs
// AllowsFetchAhead, which still holds with the request.
func (p *Pull) WillAdmit(r *api.PullRequest, earlier int) bool {
	hasRoom := p.queue.length+earlier < p.config.MaxWaiting
	return hasRoom && !r.NoWait && r.Priority == 0 && p.checkLimits(r) == ""
}

// Requested returns how many messages the waiting requests ask for, up to MaxBatch.
func (p *Pull) Requested() int {
	requested := 0
	for r := p.queue.head; r != nil && requested < MaxBatch; r = r.next {
		requested += min(r.messagesLeft, MaxBatch)
	}
	return min(requested, MaxBatch)
}

// RecheckInterest makes the next assignments ask again whether an inbox has a subscriber, as Wanted does.
func (p *Pull) RecheckInterest() { p.generation++ }
