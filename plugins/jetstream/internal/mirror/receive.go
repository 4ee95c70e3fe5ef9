package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// handle processes one message of the current session. It and the other handlers run on the service goroutine.
func (w *worker) handle(m *broker.Message) {
	s := w.session.Load()
	if s == nil || m.Tag>>tagBits != s.number || s.ended.Load() {
		return
	}
	if m.Tag == s.tag(tagResponse) {
		select {
		case s.responses <- response{bytes.Clone(m.Header()), bytes.Clone(m.Body())}:
		default:
		}
		return
	}
	w.activeAt.Store(w.env.Now())
	if metadata, ok := wire.ParseAckSubject(m.Reply); ok {
		w.handleDelivery(s, m, &metadata)
	} else if status, _ := header.Status(m.Header()); bytes.HasPrefix(status, []byte("100")) {
		w.submit()
		w.handleControl(s, m)
		if !s.ended.Load() { // after a gap, the next session also counts the deliveries that were lost
			w.missed.update(s, m.Header())
		}
	} else if string(status) == wire.StatusLeaderChanged {
		s.fail(errNewLeader)
	}
}

// handleControl processes a heartbeat or flow control request. It responds only after the earlier messages are stored,
// because the response may acknowledge them and let the upstream remove them.
func (w *worker) handleControl(s *session, m *broker.Message) {
	reply := m.Reply
	if len(reply) == 0 { // a heartbeat
		last, ok := header.Lookup(m.Header(), wire.HeaderLastConsumer)
		sent := wire.ParseSequence(last)
		if obstacle := w.obstacleIn(m.Header()); obstacle != nil && sent == s.consumerSeq+1 {
			w.blocked.Store(obstacle)
			w.interrupt(s, max(w.lag.Load(), 1), w.blocked.Load())
			return
		}
		if ok && sent != s.consumerSeq {
			lag := w.lag.Load()
			if sent != math.MaxUint64 { // it is a number
				lag = max(lag, s.missedUpTo(sent))
			}
			w.interrupt(s, lag, errGap)
			return
		}
		reply = header.Get(m.Header(), wire.HeaderStalled)
		reason := header.Get(m.Header(), wire.HeaderUnavailable)
		if len(reason) > 0 {
			err := w.setupError("in the upstream, " + string(reason))
			w.blocked.Store(err)
			w.activity.failed(err, w.env.Now())
		} else {
			w.noteFlowRequest(s, reply)
		}
		if len(reply) == 0 && len(reason) == 0 { // the upstream has nothing more to deliver
			w.clearConflict()
			w.progress.afterCommit(func() { w.caughtUp(s) })
		}
		if len(reply) == 0 {
			return
		}
	}
	// Any publisher on the delivery subject can name the reply subject. A service import replaces it.
	if !header.HasPrefix(reply, wire.FlowPrefix) && !header.HasPrefix(m.Reply, "_R_.") {
		return
	}
	fields := header.New(nil)
	fields.AddUint(wire.HeaderLastConsumer, s.consumerSeq)
	if s.streamSeq > 0 {
		fields.AddUint(wire.HeaderLastStream, s.streamSeq)
	}
	confirmation := broker.Outgoing{Subject: bytes.Clone(reply), Header: fields.End()}
	w.progress.afterCommit(func() {
		if !s.ended.Load() {
			w.send(confirmation)
		}
	})
}

// caughtUp records that all of a session's deliveries are stored, unless one has ended it.
func (w *worker) caughtUp(s *session) {
	if s.ended.Load() {
		return
	}
	w.activity.moved(w.env.Now())
	if w.ownsConsumer() && !w.durable.Load() { // another one may be paused, or wait for acknowledgements
		w.lag.Store(0) // transforms may have withheld the last messages
	}
}

// handleDelivery adds a message of the upstream to the write batch.
func (w *worker) handleDelivery(s *session, m *broker.Message, at *wire.Metadata) {
	if at.ConsumerSeq != s.consumerSeq+1 {
		w.interrupt(s, at.Pending+s.missedUpTo(at.ConsumerSeq), errGap)
		return
	}
	if string(m.Subject) == s.deliver { // storing it would lose its subject for good
		w.blocked.Store(w.subjectWithheld(at.StreamSeq))
		w.interrupt(s, at.Pending+1, w.blocked.Load())
		return
	}
	w.unblock()
	delivered := position{at.StreamSeq, int64(at.Timestamp)}
	if w.isMirror && w.conflicts(s.from, delivered) {
		w.interrupt(s, at.Pending+1, w.reportConflict(s.from, delivered))
		return
	}
	s.consumerSeq, s.streamSeq = at.ConsumerSeq, at.StreamSeq
	isCopied := w.scanned.Load().covers(delivered.seq, delivered.time) || w.copiedByPredecessor(s, m.Subject, delivered)
	if isCopied || !w.progress.begin(delivered) {
		pending := at.Pending
		w.progress.afterCommit(func() { w.lag.Store(pending) }) // earlier messages carry an older lag
		return
	}
	if w.isMirror && delivered.seq > s.from.seq {
		w.clearConflict()
	}
	if !w.isMirror && s.reached.reusedBy(delivered) {
		w.reportRewind(s.reached, delivered)
		w.missed.rewind()
	}
	if !w.isMirror && s.reached.seq == 0 {
		w.noteFirstCopy(s, delivered)
	}
	s.reached = s.reached.advance(delivered)
	if w.batch == nil {
		w.batch = intake.NewBatch()
	}
	name, refusal := mapSubject(w.filters, m.Subject)
	if w.env.Delegate().Forges(m.Subject, name) {
		refusal = intake.ErrClosedSubject
	}
	block := w.env.Delegate().MarkCopy(w.copyHeader(m, at.StreamSeq, s.identity), m.Subject, name)
	copied := w.batch.Add(name, block, m.Body(), nil)
	copied.Refusals[engine.OnArrival] = refusal
	tag := &Tag{
		worker: w, session: s, pending: at.Pending, mapped: !bytes.Equal(copied.Subject, m.Subject),
		offset: engine.SourceOffset{Name: w.offsetName, Identity: s.identity, Seq: delivered.seq, Time: s.reached.time},
	}
	copied.Tag, copied.Chain = tag, &s.chain
	if w.isMirror {
		copied.Seq, copied.Time = delivered.seq, delivered.time
		tag.offset.Name = mirrorOffset
	}
	if !w.isMirror || delivered.time < s.reached.time {
		copied.Bookmark = &tag.offset
	}
}

// interrupt ends a session at a message that cannot be copied, and records the lag from there on.
func (w *worker) interrupt(s *session, lag uint64, reason error) {
	w.submit()
	w.progress.afterCommit(func() { // earlier messages carry an older lag
		w.lag.Store(lag)
	})
	s.fail(reason)
}

// submit appends the write batch to the stream.
func (w *worker) submit() {
	b := w.batch
	if b == nil {
		return
	}
	w.batch = nil
	w.submitMu.Lock()
	defer w.submitMu.Unlock()
	if w.submitsNoMore { // the upstream has no confirmation of these messages, so the successor gets them
		return
	}
	route := intake.Sourced
	if w.isMirror {
		route = intake.Mirrored
	}
	w.stream.Append(b, route, needsIngest)
}

// Tag is the [engine.Message.Tag] of a copied message.
type Tag struct {
	worker  *worker
	session *session
	offset  engine.SourceOffset
	pending uint64 // later messages on the upstream when this one was delivered
	mapped  bool   // its subject was changed
}

// needsIngest reports whether a copied message has to pass the ingest transforms. It has passed them already if it
// comes from the same account and keeps its subject.
func needsIngest(m *engine.Message) bool {
	t := m.Tag.(*Tag)
	return t.mapped || t.worker.upstream.External != nil
}

// String implements [intake.Retried].
func (t *Tag) String() string {
	return fmt.Sprintf("copy %d %d %d", t.worker.number, t.offset.Seq, t.offset.Time)
}

// WasRejected implements [intake.Retried].
func (t *Tag) WasRejected() bool {
	last := t.worker.rejectedTo
	return t.offset.Seq <= last.seq && t.offset.Time <= last.time
}

// NoteRejected implements [intake.Retried].
func (t *Tag) NoteRejected() {
	w := t.worker
	w.rejectedTo = w.rejectedTo.advance(position{t.offset.Seq, t.offset.Time})
}

// Committed records the outcome of a copied message. Copying stops at a rejected message and is retried from there.
func (t *Tag) Committed(err error) {
	w := t.worker
	done := err == nil || errors.Is(err, intake.ErrDropped) || errors.Is(err, engine.ErrSequence) // or stored earlier
	switch {
	case t.session.rejected:
		done = false
	case done:
		w.lag.Store(t.pending)
		w.activity.moved(w.activeAt.Load())
		w.rejection.Store(nil)
	default:
		t.session.rejected = true
		w.lag.Store(t.pending + 1)
		reason := wire.PublishError(err)
		previous := w.rejection.Swap(reason)
		if (previous == nil || *previous != *reason) && !wire.LeadershipEnded(err) {
			w.env.Log.Warn("Copying is paused because the stream rejects a message",
				"upstream", w.upstream.Name, "sequence", t.offset.Seq, "error", redact.Rejection(reason))
		}
		t.session.fail(errRejected)
	}
	w.progress.finish(position{t.offset.Seq, t.offset.Time}, done)
}
