package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// pullRequest is a request for messages that waits in a [pullQueue].
type pullRequest struct {
	api.PullRequest
	inbox []byte

	left   int   // messages that it is still to get
	room   int   // bytes that are left for them, if MaxBytes is set
	served bool  // it has got a message
	end    int64 // when it expires, Unix ns; 0: never
	beat   int64 // when it is sent a heartbeat unless there is a message before, Unix ns; 0: never
	round  uint64

	before, behind *pullRequest
}

// newPullRequest makes a request that came now, Unix ns.
func newPullRequest(asked api.PullRequest, inbox []byte, now int64) *pullRequest {
	r := &pullRequest{PullRequest: asked, inbox: inbox, left: asked.Batch, room: asked.MaxBytes}
	if asked.Expires != 0 {
		r.end = instantAfter(now, asked.Expires)
	}
	r.rest(now)
	return r
}

// rest has the time until the next heartbeat begin again.
func (r *pullRequest) rest(now int64) {
	if r.IdleHeartbeat > 0 {
		r.beat = instantAfter(now, r.IdleHeartbeat)
	}
}

// impatient reports whether the request ends when there is nothing more for it.
func (r *pullRequest) impatient() bool { return r.NoWait && (r.Expires == 0 || r.served) }

// status is a message to the client that says nothing but the line.
func (r *pullRequest) status(line string) broker.Outgoing { return status(r.inbox, statusWriter(line)) }

// account is a message to the client that also tells what it did not get.
func (r *pullRequest) account(line string) broker.Outgoing {
	w := statusWriter(line)
	w.addNumber(headerPendingMessages, uint64(r.left))
	w.addNumber(headerPendingBytes, uint64(max(r.room, 0)))
	return status(r.inbox, w)
}
