package delivery

import (
	"cmp"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// request is a pull request that waits for messages.
type request struct {
	api.PullRequest
	inbox []byte
	// specific is set if the inbox had specific interest on arrival. The client has left when that ends.
	specific bool
	reader   string // that a report has named as its client; empty if none has

	messagesLeft int
	bytesLeft    int    // meaningful only if MaxBytes is set
	served       bool   // it has received at least one message
	expiresAt    int64  // 0 means never
	heartbeatAt  int64  // 0 means never
	checked      uint64 // the value of Pull.generation when its inbox was last checked for interest

	queued        bool
	usedUp        bool // it has ended without a status, because it got all that it asked for
	remainderSent bool // it has ended with a status that states its remainder

	predecessor *request // that it was pipelined behind; nil if none, and once it has been served
	catchUps    uint64   // the value of Pull.catchUps at that time

	previous, next *request
}

func newRequest(options api.PullRequest, inbox []byte, now int64) *request {
	r := &request{PullRequest: options, inbox: inbox, messagesLeft: options.Batch, bytesLeft: options.MaxBytes}
	if options.Expires != 0 {
		r.expiresAt = nanotime.Add(now, options.Expires)
	}
	r.postponeHeartbeat(now)
	return r
}

func (r *request) postponeHeartbeat(now int64) {
	if r.IdleHeartbeat > 0 {
		r.heartbeatAt = nanotime.Add(now, r.IdleHeartbeat)
	}
}

// deadline returns when the request next expires or needs a heartbeat.
func (r *request) deadline() int64 {
	return min(cmp.Or(r.expiresAt, nanotime.Never), cmp.Or(r.heartbeatAt, nanotime.Never))
}

// endsWhenCaughtUp reports whether the request ends as soon as the consumer has no message for it.
func (r *request) endsWhenCaughtUp() bool { return r.NoWait && (r.Expires == 0 || r.served) }

// statusWithRemainder returns a status message that also states how much of the request was not served.
func (r *request) statusWithRemainder(status string) broker.Outgoing {
	r.remainderSent = true
	w := wire.NewStatus(status)
	w.AddUint(wire.HeaderPendingMessages, uint64(r.messagesLeft))
	w.AddUint(wire.HeaderPendingBytes, uint64(max(r.bytesLeft, 0)))
	return broker.Outgoing{Subject: r.inbox, Header: w.End()}
}

// requestQueue is a doubly linked list of requests in the order in which they are served.
type requestQueue struct {
	head, tail *request
	length     int
	messages   int // sum of messagesLeft
	noWait     int // requests with no_wait
}

// push adds a request at the tail or, with byPriority, behind the last request of the same or a more urgent priority.
func (q *requestQueue) push(r *request, byPriority bool) {
	after := q.tail
	for byPriority && after != nil && after.Priority > r.Priority {
		after = after.previous
	}
	r.previous = after
	if after != nil {
		r.next, after.next = after.next, r
	} else {
		r.next, q.head = q.head, r
	}
	if r.next != nil {
		r.next.previous = r
	} else {
		q.tail = r
	}
	r.queued = true
	q.length++
	q.messages += r.messagesLeft
	if r.NoWait {
		q.noWait++
	}
}

func (q *requestQueue) remove(r *request) {
	if r.previous != nil {
		r.previous.next = r.next
	} else {
		q.head = r.next
	}
	if r.next != nil {
		r.next.previous = r.previous
	} else {
		q.tail = r.previous
	}
	r.previous, r.next = nil, nil
	r.queued = false
	r.predecessor = nil
	q.length--
	q.messages -= r.messagesLeft
	if r.NoWait {
		q.noWait--
	}
}

// all iterates over the requests. The loop body may remove the current one.
func (q *requestQueue) all(yield func(*request) bool) {
	for r := q.head; r != nil; {
		next := r.next
		if !yield(r) {
			return
		}
		r = next
	}
}
