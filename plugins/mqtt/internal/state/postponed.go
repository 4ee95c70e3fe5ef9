package state

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// If a publish transform says "not now" to a message with QoS 1 or 2, no receiver has got the message. It is postponed,
// and a goroutine publishes it again until the transform decides. The connection goes on reading. Its later messages
// wait behind the postponed ones if they have the same subject or need the same transform.

// postponed is the messages of a session that wait for publish transforms, in order. Session.mu guards it.
type postponed struct {
	messages  []*postponedMessage
	subjects  map[string]int // counts the messages
	transform string         // that the first message waits for
}

type postponedMessage struct {
	Message // with the subject after mappings
	op      *operation
	heldSeq uint64
}

// mustFollowPostponed reports whether a new message has to wait behind others, and then returns its subject after
// mappings. It may wait for an authorizer.
func (in *inbound) mustFollowPostponed(m *Message) (mapped []byte, must bool) {
	s := in.session
	if !in.hasPostponed.Load() {
		return nil, false
	}
	publisher := s.conn.Publisher()
	mapped, permitted := publisher.Permits(m.Subject)
	if !permitted || len(mapped) == 0 { // it is refused, or a mapping drops it
		return nil, false
	}
	s.mu.Lock()
	transform, sameSubject := in.postponed.transform, in.postponed.subjects[string(mapped)] > 0
	s.mu.Unlock()
	return mapped, sameSubject || publisher.NeedsTransform(transform, mapped)
}

// postpone keeps a copy of a message. cause is empty if the message only follows others.
func (in *inbound) postpone(m *Message, mapped []byte, op *operation, heldSeq uint64, cause rejection.Rejection) {
	s := in.session
	kept := &postponedMessage{Message: *m, op: op, heldSeq: heldSeq}
	kept.Subject = bytes.Clone(mapped)
	kept.Reply = bytes.Clone(m.Reply)
	kept.Header = bytes.Clone(m.Header)
	kept.Payload = bytes.Clone(m.Payload)
	s.conn.Flush() // the retrier must not overtake the earlier messages
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &in.postponed
	op.waiting++
	if op.bytes == 0 { // that of a PUBREL
		op.bytes = len(m.Payload)
		in.bytes += op.bytes
	}
	q.messages = append(q.messages, kept)
	put(&q.subjects, string(mapped), q.subjects[string(mapped)]+1)
	if len(q.messages) == 1 {
		q.transform = cause.By
		in.hasPostponed.Store(true)
		go in.retryPostponed(cause)
	}
}

// retryPostponed publishes the postponed messages, until there is none or the connection has ended.
func (in *inbound) retryPostponed(cause rejection.Rejection) {
	s := in.session
	retrier := s.conn.NewRetrier()
	defer retrier.Close()
	wait := s.account.manager.newHoldUp(obstacle{account: s.account.name})
	defer wait.end()
	for remain := true; remain; {
		if cause.By != wait.obstacle.transform {
			wait.end()
			wait.obstacle.transform = cause.By
		}
		if cause.By != "" {
			wait.pause(cause)
		}
		cause, remain = in.retryFirst(retrier)
	}
}

// retryFirst publishes the first postponed message. It returns why that has to wait again, or else an empty cause, and
// reports whether messages remain.
func (in *inbound) retryFirst(retrier *session.Retrier) (cause rejection.Rejection, remain bool) {
	s := in.session
	in.retrying.Lock()
	defer in.retrying.Unlock()
	s.mu.Lock()
	q := &in.postponed
	first, active := q.messages[0], s.activeLocked() && s.account.manager.ctx.Err() == nil
	s.mu.Unlock()
	status := netio.Closed
	switch p := first.op.preparation; {
	case !active:
	case p != nil:
		status = p.attempt(&first.Message, retrier.Publish)
		retrier.Publisher().End()
		cause = p.notNow
	default:
		ing := &ingest{session: s, publisher: retrier.Publisher(), op: first.op, heldSeq: first.heldSeq}
		status = ing.publish(&first.Message, retrier.Publish)
		retrier.Publisher().End()
		cause = ing.notNow
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case status == netio.Closed:
		in.dropPostponedLocked()
	case cause.By != "":
		q.transform = cause.By
	default:
		q.removeFirst()
		first.op.notePublishedLocked()
		in.completeLocked(first.op, nil)
		s.noteProgressLocked()
	}
	s.flushLocked()
	in.hasPostponed.Store(len(q.messages) > 0)
	return cause, len(q.messages) > 0
}

func (q *postponed) removeFirst() {
	subject := string(q.messages[0].Subject)
	q.subjects[subject]--
	if q.subjects[subject] == 0 {
		delete(q.subjects, subject)
	}
	q.messages[0] = nil
	q.messages = q.messages[1:]
}

// dropPostponedLocked gives the messages up, none of which is acknowledged. A client that resumes sends them again.
func (in *inbound) dropPostponedLocked() {
	s, q := in.session, in.postponed
	in.postponed = postponed{}
	if s.resumable {
		return
	}
	s.account.manager.core.Drops().Report(drops.ConnectionClosed, int64(len(q.messages)), s.conn.ID(), func() string {
		return fmt.Sprintf("transform %q in account %q: their MQTT client has left while they waited",
			q.transform, s.account.name)
	})
}
