package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/host/jsclient"
)

// A message with QoS 1 or 2 is acknowledged only when each stream of the account that captures it has stored it. Its
// subscribers get it at once, and the stream gets a copy as a request, at the same time as the message stream.
//
// A session has a lane for each such stream. While all goes well, the connection sends each copy itself, and waits for
// none. After a "not now", a goroutine takes the lane over, and sends its copies one at a time to keep their order. A
// message ID keeps the stream from storing a copy again whose response was lost. The copies that are on their way
// behind a refused one are refused too, because they are in the same chain; see [mqttcopy.CaptureChain].

const (
	// trustedRun is how many copies in a row a stream must take before its lane sends several at once again.
	trustedRun = 64
	// orphanPatience is for how long a lane goes on after its connection, if the client cannot send the messages again.
	orphanPatience = time.Minute
)

var errStreamAway = errors.New("it has no leader, or is not ready")

// streamCopy is what one stream has to store of one PUBLISH.
type streamCopy struct {
	op     *operation // nil once the connection has ended
	stream string
	parts  []contract.Message // several if a transform has split the message
	reply  []byte             // the publisher's, which gets the stream's response; may be empty
	ownID  bool               // the server has added the message ID
	chain  string             // of the latest attempt
	phase  copyPhase
}

type copyPhase uint8

const (
	copyDue      copyPhase = iota // it has to be sent
	copySent                      // a response or a timeout follows
	copyFinished                  // it is stored or refused
)

// lane is the unfinished copies of one session for one stream, in order. Session.mu guards it.
type lane struct {
	session *Session
	stream  string
	copies  []*streamCopy
	chain   string // the part of the reply subject that names the chain of the next attempts
	// wake is nil unless the lane's goroutine runs. It has a token after a response.
	wake    chan struct{}
	failure error // of the latest attempt, until the pause after it
	run     int   // copies that have finished since the last failure
}

// Capturing implements the Confirmer of package delivery. It keeps the message for the stream.
func (ing *ingest) Capturing(stream string, m *contract.Message) bool {
	isOwed := ing.op.repeats == repeatAll || slices.Contains(ing.op.owedBefore, stream)
	if ing.qos == 0 || !isOwed || internalSubject(m.Subject) {
		return false
	}
	i := slices.IndexFunc(ing.captures, func(c *streamCopy) bool { return c.stream == stream })
	if i < 0 {
		i = len(ing.captures)
		ing.captures = append(ing.captures, &streamCopy{op: ing.op, stream: stream})
	}
	c, block := ing.captures[i], m.Header()
	if len(c.reply) == 0 {
		c.reply = bytes.Clone(m.Reply)
	}
	if len(c.parts) == 0 && !header.Has(block, fieldID) {
		var scratch [128]byte
		withID := header.AppendSet(scratch[:0], block, fieldID, ing.captureID(i))
		limit := ing.session.conn.MaxPayload()
		c.ownID = limit < 0 || int64(len(withID)+len(m.Body())) <= limit // or no route would carry it
		if c.ownID {
			block = withID
		}
	}
	c.parts = append(c.parts, m.WithHeader(block))
	return true
}

// captureID returns the message ID of a copy. That of a QoS 2 message is the same for each PUBREL. Both kinds differ
// among sites, whose streams may be the sources of one stream.
func (ing *ingest) captureID(index int) []byte {
	s := ing.session
	a := s.account
	if ing.heldSeq == 0 {
		return strconv.AppendUint([]byte(a.capturePrefix), a.captures.Add(1), 36)
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q %q %d %d %d ", a.name, a.sessions, s.id, ing.heldSeq, ing.op.id, index)
	sum.Write(ing.payload)
	return base64.RawURLEncoding.AppendEncode([]byte(mqttcopy.CaptureIDPrefix), sum.Sum(nil)[:15])
}

// sendCaptures adds the copies of a publish to their lanes, and sends those that need not wait behind others.
func (in *inbound) sendCaptures(copies []*streamCopy, send func([]contract.Message) contract.Handover) {
	s := in.session
	for _, c := range copies {
		s.mu.Lock()
		l := in.lanes[c.stream]
		if l == nil {
			if in.chain == "" {
				in.beginChainLocked()
			}
			l = &lane{session: s, stream: c.stream, chain: in.chain}
			put(&in.lanes, c.stream, l)
		}
		l.copies = append(l.copies, c)
		c.op.waiting++
		if c.op.kind == PubComp {
			c.op.owed = append(c.op.owed, c.stream)
		}
		if l.wake == nil {
			l.sendLocked(c, send)
		}
		s.mu.Unlock()
	}
}

// beginChainLocked gives later lanes a chain that no stream has broken.
func (in *inbound) beginChainLocked() {
	in.chain = mqttcopy.CaptureKind + "." + strconv.FormatUint(in.session.account.requester.lastID.Add(1), 36)
}

// sendLocked makes one attempt. It releases the lock meanwhile, since sending may block.
func (l *lane) sendLocked(c *streamCopy, send func([]contract.Message) contract.Handover) {
	s := l.session
	a := s.account
	done := func(body []byte, err error) { l.settleLocked(c, body, err) }
	if s.closed.Load() { // the end of the session must not wait for ever more attempts
		done = s.relayLocked(done)
	} else {
		done = s.trackLocked(done)
	}
	c.phase = copySent
	c.chain = l.chain
	id, reply := a.requester.expect(c.chain, done)
	parts := slices.Clone(c.parts)
	parts[0].Reply = reply
	s.mu.Unlock()
	defer s.mu.Lock()
	switch send(parts) {
	case contract.StreamAway:
		a.requester.complete(id, nil, errStreamAway)
		a.flushDirty()
	case contract.StreamMissing:
		a.requester.complete(id, nil, nil)
		a.flushDirty()
	}
}

// settleLocked takes the outcome of an attempt.
func (l *lane) settleLocked(c *streamCopy, body []byte, err error) {
	switch result := jsclient.ClassifyPublish(body, err); {
	case result == jsclient.NotNow && c.chain != l.chain: // an earlier failure has ended its chain, and set the pause
		c.phase = copyDue
	case result == jsclient.NotNow:
		c.phase = copyDue
		l.session.in.beginChainLocked()
		l.chain = l.session.in.chain
		l.failure = err
		l.run = 0
	case result == jsclient.Refused && c.ownID && jsclient.IsTooLarge(err): // it may fit without the ID
		isID := func(name []byte) bool { return string(name) == fieldID }
		c.parts[0] = c.parts[0].WithHeader(header.AppendWithout(nil, c.parts[0].Header(), isID))
		c.ownID = false
		c.phase = copyDue
	default:
		l.finishLocked(c, body, err)
	}
	if c.phase == copyDue && l.wake == nil {
		l.wake = make(chan struct{}, 1)
		go l.recover()
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
	l.endIfIdleLocked()
}

// finishLocked ends a copy. refusal is nil if the stream has accepted it.
func (l *lane) finishLocked(c *streamCopy, response []byte, refusal error) {
	s := l.session
	c.phase = copyFinished
	l.run++
	for len(l.copies) > 0 && l.copies[0].phase == copyFinished {
		l.copies[0] = nil
		l.copies = l.copies[1:]
	}
	if len(c.reply) > 0 && len(response) > 0 {
		a := s.account
		go a.manager.core.Streams().Respond(a.name, c.reply, bytes.Clone(response))
	}
	if refusal != nil {
		l.reportDrop(drops.StreamRefused, 1, refusal)
	}
	op := c.op
	if op == nil {
		return
	}
	if refusal != nil {
		op.refuse(ImplementationSpecific, fmt.Sprintf("stream %s: %v", l.stream, refusal))
	}
	op.owed = slices.DeleteFunc(op.owed, func(stream string) bool { return stream == l.stream })
	s.in.completeLocked(op, nil)
}

func (l *lane) reportDrop(cause drops.Cause, messages int, err error) {
	a := l.session.account
	a.manager.core.Drops().Report(cause, int64(messages), a.service.Target().ID(), func() string {
		return fmt.Sprintf("stream %q in account %q: %s", l.stream, a.name, redact.Rejection(err))
	})
}

func (l *lane) endIfIdleLocked() {
	if len(l.copies) == 0 && l.wake == nil {
		delete(l.session.in.lanes, l.stream)
	}
}

// recover is the lane's goroutine. It sends the copies that are due, until there is none.
func (l *lane) recover() {
	s := l.session
	m := s.account.manager
	wait := m.newHoldUp(obstacle{account: s.account.name, stream: l.stream})
	defer wait.end()
	send := func(parts []contract.Message) contract.Handover { return m.core.Streams().Send(s.account.name, parts) }
	s.mu.Lock()
	defer s.mu.Unlock()
	for !l.isAbandonedLocked() {
		i := slices.IndexFunc(l.copies, func(c *streamCopy) bool { return c.phase == copyDue })
		switch {
		case i < 0:
			l.wake = nil
			l.endIfIdleLocked()
			return
		case i > 0 && l.run < trustedRun:
			l.awaitResponseLocked()
		case l.failure != nil:
			failure := l.failure
			s.mu.Unlock()
			wait.pause(failure)
			s.mu.Lock()
			l.failure = nil
		default:
			c := l.copies[i]
			l.sendLocked(c, send)
			for c.phase == copySent && l.run < trustedRun && m.ctx.Err() == nil {
				l.awaitResponseLocked()
			}
			if c.phase == copyFinished {
				wait.end()
			}
		}
	}
	l.giveUpLocked()
}

func (l *lane) awaitResponseLocked() {
	s, wake := l.session, l.wake
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-wake:
	case <-s.account.manager.ctx.Done():
	}
}

// isAbandonedLocked reports whether the lane's goroutine should give up. A client that resumes its session sends its
// unacknowledged packets again.
func (l *lane) isAbandonedLocked() bool {
	s := l.session
	m, ended := s.account.manager, s.in.ended
	switch {
	case m.ctx.Err() != nil:
		return true
	case ended.IsZero():
		return false
	}
	return s.resumable || m.now().Sub(ended) >= orphanPatience
}

// giveUpLocked drops the copies that are not sent. The lane keeps its wake channel, so that it starts no goroutine.
func (l *lane) giveUpLocked() {
	before := len(l.copies)
	l.copies = slices.DeleteFunc(l.copies, func(c *streamCopy) bool { return c.phase == copyDue })
	if lost := before - len(l.copies); lost > 0 && !l.session.resumable {
		l.reportDrop(drops.ConnectionClosed, lost, errors.New("their MQTT client has left while they waited"))
	}
}
