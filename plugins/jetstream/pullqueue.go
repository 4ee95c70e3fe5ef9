package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// pullQueue is the requests of a pull consumer that wait, in the order in which they are served: whoever got a
// message goes to the end. What is to be said to clients goes to out. It knows no clock and no consumer, and has no
// lock.
type pullQueue struct {
	policy api.PriorityPolicy
	pin    pin
	// listens reports whether somebody would get what is sent to an inbox.
	listens func(inbox []byte) bool
	// state is that of the consumer. It is asked only if it matters.
	state      func() engine.ConsumerState
	maxPending int // messages that may be delivered and not settled; 0 or lower: any number
	out        *outbox

	first, last *pullRequest
	count       int
	wanted      int    // messages that all of them together are still to get
	round       uint64 // of asking whether clients still listen; once each is enough
	due         int64  // before this time, Unix ns, nothing happens by itself
	expired     int64  // when a request last did, Unix ns
}

// backlog is what the clients of a consumer with the policy PriorityOverflow are chosen by.
type backlog struct {
	remaining uint64 // messages that were never delivered, the one in question included
	pending   int    // messages delivered and not settled, without that one
}

// add has a request wait behind those that come before it.
func (q *pullQueue) add(r *pullRequest) {
	at := q.last
	if q.policy == api.PriorityPrioritized {
		for at != nil && at.Priority > r.Priority {
			at = at.before
		}
	}
	r.before = at
	if at != nil {
		r.behind, at.behind = at.behind, r
	} else {
		r.behind, q.first = q.first, r
	}
	if r.behind != nil {
		r.behind.before = r
	} else {
		q.last = r
	}
	q.count++
	q.wanted += r.left
	for _, due := range [...]int64{r.end, r.beat} {
		if due != 0 {
			q.due = min(q.due, due)
		}
	}
}

func (q *pullQueue) remove(r *pullRequest) {
	if r.before != nil {
		r.before.behind = r.behind
	} else {
		q.first = r.behind
	}
	if r.behind != nil {
		r.behind.before = r.before
	} else {
		q.last = r.before
	}
	r.before, r.behind = nil, nil
	q.count--
	q.wanted -= r.left
}

// dismiss removes a request with a last word to its client.
func (q *pullQueue) dismiss(r *pullRequest, word broker.Outgoing) {
	q.remove(r)
	q.out.say(word)
}

// next returns the request that a message of this size goes to, nil if there is none. On the way it ends those that have no
// room for the message and those whose client has gone.
func (q *pullQueue) next(size int, b backlog) *pullRequest {
	for r := q.first; r != nil; {
		behind := r.behind
		switch {
		case !q.alive(r):
			q.remove(r)
		case !q.eligible(r, b):
		case r.MaxBytes > 0 && size > r.room:
			q.dismiss(r, r.account(statusTooLarge))
		default:
			return r
		}
		r = behind
	}
	return nil
}

// alive asks once per round whether the client of a request still listens.
func (q *pullQueue) alive(r *pullRequest) bool {
	if r.round == q.round {
		return true
	}
	r.round = q.round
	return q.listens(r.inbox)
}

// serve notes that a message of this size goes to a request that next returned.
func (q *pullQueue) serve(r *pullRequest, size int, now int64) {
	q.remove(r)
	r.left--
	r.served = true
	r.rest(now)
	if r.MaxBytes > 0 {
		r.room -= size
	}
	switch {
	case r.left > 0 && (r.MaxBytes == 0 || r.room > 0):
		q.add(r)
	case r.left == 0 && r.room > 0:
		q.out.say(r.account(statusBatchCompleted))
	}
}

// drained ends the requests that do not wait for messages that are still to come. Those that only wait for others to be
// settled do not count as that.
func (q *pullQueue) drained() {
	for r := range q.all {
		if !r.impatient() {
			continue
		}
		if s := q.state(); q.maxPending > 0 && s.Pending >= q.maxPending && s.Remaining > 0 {
			return
		}
		q.dismiss(r, r.status(statusNoMessages))
	}
}

// reap removes the requests whose clients have gone.
func (q *pullQueue) reap() {
	q.round++
	for r := range q.all {
		if !q.alive(r) {
			q.remove(r)
		}
	}
}

// tick does what is due by now, Unix ns, and returns when something is next: requests expire, and the others are
// sent heartbeats that say how far the consumer is.
func (q *pullQueue) tick(now int64, at func() progress) (next int64) {
	if now < q.due {
		return q.due
	}
	next = q.pinDue(now)
	for r := range q.all {
		if r.end != 0 && r.end <= now {
			q.expired = now
			q.dismiss(r, r.account(statusTimeout))
			continue
		}
		if r.beat != 0 && r.beat <= now {
			q.out.say(status(r.inbox, heartbeat(at())))
			r.rest(now)
		}
		for _, due := range [...]int64{r.end, r.beat} {
			if due != 0 {
				next = min(next, due)
			}
		}
	}
	q.due = next
	return next
}

// all goes through the requests; the loop's body may remove the one that it has.
func (q *pullQueue) all(yield func(*pullRequest) bool) {
	for r := q.first; r != nil; {
		behind := r.behind
		if !yield(r) {
			return
		}
		r = behind
	}
}

// heartbeat begins what tells a client that its consumer is there and how far it is.
func heartbeat(at progress) headerWriter {
	w := statusWriter(statusHeartbeat)
	w.addNumber(headerLastConsumer, at.delivered)
	w.addNumber(headerLastStream, at.read)
	return w
}
