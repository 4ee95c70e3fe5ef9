package jetstream

import (
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// pin is the client that all messages of a consumer go to, for a consumer that has one served at a time.
type pin struct {
	timeout time.Duration // without a request of the client, it is pinned no longer
	id      string        // empty: nobody is pinned
	since   int64         // Unix ns
	end     int64
	// changed tells of a client that was pinned, and of one that no longer is, for which reason.
	changed func(id, reason string)
}

// clear has nobody pinned, without a word.
func (p *pin) clear() { p.id, p.since, p.end = "", 0, 0 }

// Why a client is no longer pinned.
const (
	unpinnedByAdmin   = "admin"
	unpinnedByTimeout = "timeout"
)

// eligible reports whether a request may get the next message. Requests of a client that is not pinned any more are
// ended.
func (q *pullQueue) eligible(r *pullRequest, b backlog) bool {
	switch q.policy {
	case api.PriorityOverflow:
		return r.MinPending <= 0 && r.MinAckPending <= 0 ||
			r.MinPending > 0 && uint64(r.MinPending) <= b.remaining ||
			r.MinAckPending > 0 && r.MinAckPending <= int64(b.pending)
	case api.PriorityPinned:
		if r.ID != q.pin.id && r.ID != "" {
			q.dismiss(r, r.account(statusWrongPin))
			return false
		}
		return r.ID == q.pin.id
	}
	return true
}

// hold pins the client that is about to get a message, if nobody is pinned.
func (q *pullQueue) hold(r *pullRequest, now int64) {
	if q.policy != api.PriorityPinned || q.pin.id != "" {
		return
	}
	r.ID = nuid.Next()
	q.pin.id, q.pin.since, q.pin.end = r.ID, now, instantAfter(now, q.pin.timeout)
	q.due = min(q.due, q.pin.end)
	q.pin.changed(r.ID, "")
}

// renew notes that the pinned client has asked for more.
func (q *pullQueue) renew(id string, now int64) {
	if id != "" && id == q.pin.id {
		q.pin.end = instantAfter(now, q.pin.timeout)
	}
}

// unpin lets the clients compete again.
func (q *pullQueue) unpin(reason string) {
	id := q.pin.id
	q.pin.clear()
	q.pin.changed(id, reason)
}

// pinDue takes the pin from a client that has not asked for too long, and returns when that will be.
func (q *pullQueue) pinDue(now int64) int64 {
	switch {
	case q.pin.id == "":
		return never
	case q.pin.end <= now:
		q.unpin(unpinnedByTimeout)
		return never
	}
	return q.pin.end
}
