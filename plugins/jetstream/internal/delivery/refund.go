package delivery

import (
	"slices"
	"sort"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// The history reaches back this many changes of request, and this long.
const (
	maxHistory = 4096
	historyAge = time.Minute
)

// history remembers which request got which deliveries, so that a withheld one can be refunded.
type history struct {
	enabled bool     // otherwise only latest is kept
	latest  *request // that got a delivery
	runs    []run    // by position
}

// run is the deliveries of one request from a consumer sequence on.
type run struct {
	position uint64
	request  *request
	at       int64
}

func (h *history) add(r *request, position uint64, now int64) {
	h.latest = r
	if !h.enabled {
		return
	}
	for len(h.runs) > 0 && h.runs[len(h.runs)-1].position >= position { // those deliveries were undone
		h.runs = slices.Delete(h.runs, len(h.runs)-1, len(h.runs))
	}
	if n := len(h.runs); n > 0 && h.runs[n-1].request == r {
		h.runs[n-1].at = now
		return
	}
	if len(h.runs) == maxHistory {
		h.runs = slices.Delete(h.runs, 0, maxHistory/4)
	}
	h.runs = append(h.runs, run{position, r, now})
}

// find returns the request that got a delivery. If that is unknown it returns the latest, or nil.
func (h *history) find(position uint64) *request {
	after := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].position > position })
	if after == 0 {
		return h.latest
	}
	return h.runs[after-1].request
}

// tick frees the history of an idle consumer, and returns when to call it again.
func (h *history) tick(now int64) int64 {
	if len(h.runs) == 0 {
		return nanotime.Never
	}
	if end := h.runs[len(h.runs)-1].at + int64(historyAge); end > now {
		return end
	}
	h.runs = nil
	return nanotime.Never
}

// ExpectWithheld makes the Pull remember the request of each delivery from now on.
func (p *Pull) ExpectWithheld() { p.history.enabled = true }

// Withheld implements [Demand]. The request gets another message in place of that one. If the request has ended
// meanwhile, a further status corrects the client's count of outstanding messages.
func (p *Pull) Withheld(position uint64, size int) {
	p.ExpectWithheld()
	r := p.history.find(position)
	if r == nil || r.messagesLeft == r.Batch {
		return
	}
	size = min(size, r.MaxBytes-r.bytesLeft)
	if r.queued {
		p.queue.remove(r)
		r.usedUp = true
	}
	r.messagesLeft++
	r.bytesLeft += size
	switch {
	case r.usedUp:
		r.usedUp = false
		r.served = r.messagesLeft < r.Batch
		p.enqueue(r)
	case r.remainderSent:
		refund := request{inbox: r.inbox, messagesLeft: 1, bytesLeft: size}
		p.out.AddStatus(refund.statusWithRemainder(wire.StatusTimeout))
	}
}

// Withheld implements [Demand]. Heartbeats leave out the withheld deliveries at the end, which a client would
// otherwise report as lost.
func (p *Push) Withheld(position uint64, _ int) {
	if position != p.withheldTo+1 {
		p.withheldAfter = position - 1
	}
	p.withheldTo = position
}

// HoldUntil implements [Demand].
func (p *Pull) HoldUntil(t int64) { p.pacer.blockedUntil = max(p.pacer.blockedUntil, t) }

// HoldUntil implements [Demand].
func (p *Push) HoldUntil(t int64) { p.pacer.blockedUntil = max(p.pacer.blockedUntil, t) }
