package leaf

import (
	"cmp"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// minSweepInterval bounds how often expired reply subjects are withdrawn.
	minSweepInterval = time.Second
	// maxTraceEvents is the number of servers that may respond to a trace of changes.
	maxTraceEvents = 32
)

// responses implements allow_responses for a leaf node. The other side sends only what this side has announced, and
// the user's permissions hide the requester's subscription. So each reply subject is announced ahead of its request,
// and withdrawn when it is used up or expired. It is safe for concurrent use.
type responses struct {
	conn    *peer.Conn
	clock   *timing.Clock
	max     int           // negative for any number
	expires time.Duration // negative for never

	mu       sync.Mutex
	open     map[string]openReply
	sweeping bool // timer is armed
	timer    clock.Timer
}

type openReply struct {
	since time.Time
	used  int
	max   int // negative for any number
}

func newResponses(conn *peer.Conn, c *timing.Clock, rule auth.Responses) *responses {
	return &responses{
		conn: conn, clock: c, open: make(map[string]openReply),
		max: cmp.Or(rule.Max, auth.DefaultMaxResponses), expires: cmp.Or(rule.Expires, auth.DefaultResponseExpires),
	}
}

// permit opens a reply subject for a number of responses. One that is open keeps its count and its deadline.
func (r *responses) permit(reply string, count int) {
	now := r.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if e, announced := r.open[reply]; !announced {
		r.conn.Send(peerproto.Leaf.AppendInterest(nil, "", reply, "", 1))
	} else if !r.expired(e, now) {
		return
	}
	r.open[reply] = openReply{since: now, max: count}
	r.armLocked()
}

// use reports whether a response on reply is permitted, and counts it.
func (r *responses) use(reply string) bool {
	now := r.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.open[reply]
	if !ok || r.expired(e, now) {
		return false
	}
	e.used++
	if e.used == e.max {
		r.withdrawLocked(reply)
	} else {
		r.open[reply] = e
	}
	return true
}

func (r *responses) expired(e openReply, now time.Time) bool {
	return r.expires > 0 && now.Sub(e.since) > r.expires
}

func (r *responses) withdrawLocked(reply string) {
	delete(r.open, reply)
	r.conn.Send(peerproto.Leaf.AppendInterest(nil, "", reply, "", 0))
}

func (r *responses) armLocked() {
	if r.expires > 0 && len(r.open) > 0 && !r.sweeping && !r.conn.Closed() {
		r.sweeping = true
		r.clock.Arm(&r.timer, max(r.expires, minSweepInterval), r.sweep)
	}
}

func (r *responses) sweep(time.Time) {
	now := r.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for reply, e := range r.open {
		if r.expired(e, now) {
			r.withdrawLocked(reply)
		}
	}
	r.sweeping = false
	r.armLocked()
}

// close releases the timer of a closed connection. r may be nil.
func (r *responses) close() {
	if r != nil {
		r.clock.Stop(&r.timer)
	}
}
