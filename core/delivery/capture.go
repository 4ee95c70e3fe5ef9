package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// An MQTT client is told that a message is stored, but its message has no reply subject on which a stream could say so.
// So the message travels twice, like one that waits in a leader queue: at once to all receivers but the stream, and as
// a request to the stream alone. The [Confirmer] owns that request, and may repeat it.

// capture is what an entry knows of the stream that would confirm its messages. It is found at the first need.
type capture uint8

const (
	captureUnknown capture = iota
	captureNone            // there is no such stream, or it cannot get a message apart from the other receivers
	captureListed          // it is matchEntry.awaited
	captureLocal           // it is subscribed on this server, which lists no streams
)

// Handover is the result of sending a message to its stream alone.
type Handover uint8

// The results.
const (
	HandedOver    Handover = iota // the stream's response follows, unless its server fails
	StreamAway                    // it has no leader, is changing its leader, or has to get earlier messages first
	StreamMissing                 // no stream confirms messages on the subject
)

// offerCapture passes the stream's copy of m to a confirmer. It returns the entry with which to deliver the rest.
func (p *Publisher) offerCapture(e *matchEntry, m *Message, c Confirmer, delivers bool) *matchEntry {
	s := &p.source
	if e.hold != nil && !e.separable { // the hold may be for another receiver, which the gate would not see
		e = s.gate.awaitRelease(e)
	}
	stream := s.confirmingStream(e)
	if s.tracer.onlyTraces() {
		return e
	}
	if delivers {
		s.countImportMisses(e)
	}
	if stream == "" {
		return e
	}
	taken := c.Capturing(stream, m)
	if taken {
		m.audience = peerproto.WithoutStream
	}
	return e
}

// confirmingStream returns the name of the stream whose response a confirmer has to await, or "".
func (s *Source) confirmingStream(e *matchEntry) string {
	if e.capture == captureUnknown {
		e.capture = s.findCapture(e)
		e.importingStreams = s.importingStreams(e.subject)
	}
	switch {
	case e.capture == captureListed && !e.awaited.NoAck():
		return e.awaited.Stream
	case e.capture == captureLocal:
		return s.from.dispatcher.streams.acking(s.from.account.name, e.subject)
	}
	return ""
}

func (s *Source) findCapture(e *matchEntry) capture {
	if e.stream != nil {
		e.awaited = e.stream
		return s.findListedCapture(e)
	}
	isLocal := e.markLocalStream()
	if isLocal {
		return captureLocal
	}
	return s.findRemoteCapture(e)
}

// findListedCapture is findCapture for an entry with a stream.
func (s *Source) findListedCapture(e *matchEntry) capture {
	matches := s.builder.match(s.from.account, e.subject).Plain
	hasNearLeader := slices.ContainsFunc(matches, func(sub *Subscription) bool { return sub.leadsTo(e.stream) })
	switch {
	case !hasNearLeader && e.stream.IsAcrossLeaf(): // a site must go on while its hub is away
		return captureNone
	case !e.leaderless && e.hold == nil && !slices.ContainsFunc(e.plain, isWayToStream): // it is dormant
		return captureNone
	case slices.ContainsFunc(matches, func(sub *Subscription) bool { return e.getsBothCopies(sub, hasNearLeader) }):
		return captureNone
	}
	return captureListed
}

func isWayToStream(d destination) bool { return d.leadsToStream }

// markLocalStream sets leadsToStream in an entry without a listed stream, and reports whether a stream is subscribed.
func (e *matchEntry) markLocalStream() (found bool) {
	for i := range e.plain {
		d := &e.plain[i]
		d.leadsToStream = d.shadow == nil && d.sub.takesBundles()
		found = found || d.leadsToStream
	}
	return found
}

// getsBothCopies reports whether a receiver behind sub could get both copies of a message, or neither. It admits more
// than needsOneFrame, because a request that has gone astray is repeated.
func (e *matchEntry) getsBothCopies(sub *Subscription, hasNearLeader bool) bool {
	peer := sub.target.peer
	switch {
	case peer == nil || sub.shadowOf != nil:
		return false
	case sub.isBehindLeaf():
		return !hasNearLeader && e.stream.MayBeAnywhere()
	case peer.Gateway != nil:
		return peer.hidesStreams() && peer.Gateway.mayLeadTo(e.stream)
	}
	return e.needsOneFrame(sub)
}

// SendToStream sends the messages that one stream has to store of a publish, behind the publisher's earlier messages.
// The stream stores them together, and responds on the reply subject of the first. They must last until the batch ends.
func (p *Publisher) SendToStream(parts []Message) Handover {
	if p.source.batch.stagesActive() {
		return p.source.sendToStream(parts, p.finalEntry)
	}
	return p.source.sendToStream(parts, p.source.matcher.lookup)
}

// Send repeats [Publisher.SendToStream] from any goroutine. It may wait as a client would.
func (ss *Streams) Send(account string, parts []Message) Handover {
	a := ss.dispatcher.ActiveAccount(account)
	if a == nil {
		return StreamMissing
	}
	s := newServiceSource(ss.dispatcher, a)
	defer s.Close()
	s.from.sendsFor = forLeaderQueue
	result := s.sendToStream(parts, s.matcher.lookup)
	s.End() // which obeys a request to pause
	return result
}

// Respond passes a stream's response on to the reply subject that a confirmer's message has had.
func (ss *Streams) Respond(account string, reply, body []byte) {
	if a := ss.dispatcher.ActiveAccount(account); a != nil {
		ss.dispatcher.respond(a, reply, nil, body)
	}
}

func (s *Source) sendToStream(parts []Message, lookup func([]byte) *matchEntry) Handover {
	result := HandedOver
	send := func() {
		for i := 0; i < len(parts) && result == HandedOver; i++ {
			result = s.sendPartToStream(lookup(parts[i].Subject), parts[i])
		}
	}
	s.deliverer.output.endRun()
	if len(parts) == 1 {
		send()
		return result
	}
	sp := &s.deliverer.splitter
	sp.deliverSplit(func() {
		send()
		if result != HandedOver { // all parts are sent again
			sp.current.excluded = append(sp.current.excluded, s.from.account)
			for _, h := range sp.current.holders {
				h.answers = false
			}
		}
	})
	return result
}

func (s *Source) sendPartToStream(e *matchEntry, m Message) Handover {
	name := s.confirmingStream(e)
	switch {
	case e.needsAdmission():
		return StreamAway
	case name == "" && !s.from.dispatcher.streams.areKnown(): // JetStream has stopped, but its streams still exist
		return StreamAway
	case name == "" && e.stream == nil && s.from.dispatcher.streams.acking(s.from.account.name, e.subject) != "":
		return StreamAway // it exists, and is between two subscriptions
	case name == "" && (e.awaited == nil || e.awaited.NoAck()):
		return StreamMissing
	}
	m.audience = peerproto.StreamOnly
	accepted := s.deliverer.deliverEach(e, &m).accepted
	if !accepted {
		return StreamAway
	}
	return HandedOver
}
