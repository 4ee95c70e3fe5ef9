package delivery

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/subject"
)

// The replicas and mirrors of a stream share its direct gets in a queue group. Only the leader is sure to have a
// message that it has just acknowledged. So after a source has published to a stream, its gets go to the leader for a
// while. The others stay spread, and need no round trip between a follower and the leader.
//
// A leaf node connection or a gateway is one source, which stands for all the clients behind it.

const (
	directGetPrefix = "$JS.API.DIRECT.GET."
	directGetGroup  = "_sys_"

	// catchUpTime is the least time for which gets go to the leader. It is counted from the first get after a publish,
	// which follows the acknowledgement if the client has waited for that. A replica that knows that it has lagged for
	// half as long stops answering.
	catchUpTime = time.Second
)

// streamSet is a set of stream subjects in one word. Subjects may share a bit, which only sends more gets to a leader.
type streamSet uint64

// streamSetOf returns the set with one subject, or the empty set for nil.
func streamSetOf(stream *leaderqueue.Subject) streamSet {
	if stream == nil {
		return 0
	}
	return 1 << (stream.Number % 64)
}

// recentWrites records to which streams a source has published lately. Only gets read the clock.
type recentWrites struct {
	latest  streamSet // since the last turn
	earlier streamSet // between the last two turns
	turnAt  int64     // the earliest time of the next turn, in Unix nanoseconds
}

func (w *recentWrites) exist() bool { return w.latest|w.earlier != 0 }

// at returns the streams whose followers may still lack a message of the source.
func (w *recentWrites) at(now time.Time) streamSet {
	isClockSetBack := w.turnAt-now.UnixNano() > int64(catchUpTime)
	if now.UnixNano() >= w.turnAt || isClockSetBack {
		w.earlier = w.latest
		w.latest = 0
		w.turnAt = now.Add(catchUpTime).UnixNano()
	}
	return w.latest | w.earlier
}

// leaderMember returns the index of the member that leads to a stream's leader, if m is a direct get for a stream to
// which the source has published lately. Otherwise, or if no leader is known, it returns -1.
func (dl *deliverer) leaderMember(g *queueGroup, m *Message) int {
	rest, isGet := bytes.CutPrefix(m.Subject, []byte(directGetPrefix))
	if !isGet || g.name() != directGetGroup {
		return -1
	}
	name, _, _ := bytes.Cut(rest, []byte{'.'})
	a := g.members[0].sub.account
	written := dl.writes.at(dl.from.dispatcher.Clock().Now())
	for _, stream := range a.streams.Load().SubjectsOf(subject.View(name)) {
		if written&streamSetOf(stream) != 0 {
			return g.memberBeside(leaderOf(stream, dl.builder.match(a, []byte(stream.Pattern)).Plain))
		}
	}
	return -1
}

// leaderOf returns the subscription of a stream's leader, or else one that may lead there, or nil. It also returns nil
// if two servers claim the stream. A former leader that hangs keeps its subscriptions until its routes time out.
func leaderOf(stream *leaderqueue.Subject, matches []*Subscription) *Subscription {
	var leader, candidate *Subscription
	for _, sub := range matches {
		switch {
		case sub.shadowOf != nil:
		case sub.leadsTo(stream) && leader != nil && leader.target != sub.target:
			return nil
		case sub.leadsTo(stream):
			leader = sub
		case sub.target.peer != nil && sub.subject == stream.Pattern && sub.mayLeadTo(stream):
			candidate = sub
		}
	}
	return cmp.Or(leader, candidate)
}

// memberBeside returns the index of the member on the server of a stream's subscription, which may be nil, or -1.
func (g *queueGroup) memberBeside(leader *Subscription) int {
	return slices.IndexFunc(g.members, func(d destination) bool {
		switch {
		case leader == nil:
			return false
		case leader.target.peer == nil: // the other members on this server are mirrors
			return d.sub.target.takesAll != nil
		}
		return d.sub.target == leader.target && d.sub.origin == leader.origin
	})
}
