package state

import (
	"bytes"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A consumer counts messages, not bytes, and its flow control cannot be turned on for a session that exists. So beyond
// maxHeldBytes a message keeps only its place in the queue. When its turn comes, a negative acknowledgement makes the
// consumer deliver it again. A get would fail for a large message on another server, which sends it in base64.

const (
	maxWindowBytes = 8 << 20
	maxHeldBytes   = 16 << 20
	// reloadBytes is how much is requested at once.
	reloadBytes = 4 << 20
	// reloadTimeout is the time after which a requested message may have left its stream.
	reloadTimeout = time.Second
)

// content says where the header and the payload of a delivery are.
type content uint8

const (
	inMemory  content = iota
	evicted           // only in the stream
	requested         // on their way from the consumer
	reloaded          // back in memory, and waiting for deliver transforms while the delivery keeps its place
	written           // sent and not acknowledged, and only in its stream; see drain.go
	elsewhere         // in the delivery of which this is a spare; see overlap.go
)

func (o *outgoing) evict() {
	o.content = evicted
	o.Subject = bytes.Clone(o.Subject) // it shares its memory with the rest
	o.Header = nil
	o.Payload = nil
}

// isMissing reports whether an unfinished delivery lacks its content.
func (o *outgoing) isMissing() bool {
	return (o.content == evicted || o.content == requested) && o.phase != finished
}

func (out *outbound) holdLocked(o *outgoing) {
	o.held = o.size
	out.heldBytes += o.held
}

// uncountLocked takes a finished delivery out of the sums.
func (out *outbound) uncountLocked(o *outgoing) {
	out.heldBytes -= o.held
	out.admittedBytes -= o.inUse
	if o.load != nil {
		o.load.messages--
		o.load.bytes -= o.size
	}
	o.held = 0
	o.inUse = 0
	o.load = nil
}

// reloadLocked requests the first messages of the queue, unless the first one is on its way.
func (out *outbound) reloadLocked() {
	if out.queue[0].content != evicted {
		return
	}
	s, size := out.session, 0
	for _, o := range out.queue {
		if size >= reloadBytes {
			break
		}
		size += o.size
		if o.content == evicted && o.phase != finished {
			o.content = requested
			s.batchLocked().publish(o.ack, ackRetry)
		}
	}
	out.armReloadLocked()
}

// reloadWanted brings back those messages of a consumer that also stand for another filter, before the consumer is
// deleted. It blocks until they are back, or none has come for a while.
func (out *outbound) reloadWanted(consumer string) {
	m := out.session.account.manager
	missing, progressAt := out.requestWanted(consumer), m.now()
	for missing > 0 && m.now().Sub(progressAt) < out.session.account.requester.timeout() && !m.closing.Load() {
		m.sleep(retryInterval)
		left := out.requestWanted(consumer)
		if left < missing {
			progressAt = m.now()
		}
		missing = left
	}
}

// requestWanted is one step of reloadWanted, and returns how many messages are missing.
func (out *outbound) requestWanted(consumer string) (missing int) {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	isWanted := func(o *outgoing) bool {
		return o.isMissing() && o.origin.consumer == consumer && s.subs.stillWantedLocked(o)
	}
	for _, o := range out.queue { // those that wait behind transforms get there later
		if o.content == evicted && isWanted(o) {
			o.content = requested
			s.batchLocked().publish(o.ack, ackRetry)
		}
	}
	s.flushLocked()
	for _, o := range out.byOrigin {
		if s.activeLocked() && isWanted(o) {
			missing++
		}
	}
	return missing
}

func (out *outbound) armReloadLocked() {
	out.session.account.manager.wheel.Arm(&out.reloadTimer, reloadTimeout, func(time.Time) { go out.checkRequested() })
}

// refillLocked gives a requested message the content of its new delivery.
func (out *outbound) refillLocked(o, delivered *outgoing) {
	if !bytes.Equal(o.Subject, delivered.Subject) { // a leaf node may no longer receive it
		out.finishLocked(o)
		return
	}
	o.Header = delivered.Header
	o.Payload = delivered.Payload
	o.content = inMemory
	out.holdLocked(o)
	if out.mustTransformLocked() {
		o.content = reloaded
		out.transformLaterLocked(o)
	}
}

// replaceReloadedLocked puts the outputs of deliver transforms, of which o is the last, at the place of o.
func (out *outbound) replaceReloadedLocked(o *outgoing, parts []*outgoing) {
	o.content = inMemory
	at := slices.Index(out.queue, o)
	out.queue = slices.Replace(out.queue, at, at+1, parts...)
	if at < out.pausedAt {
		out.pausedAt += len(parts) - 1
	}
}

// checkRequested drops the overdue messages that have left their consumer or their stream, and requests the others
// again. It blocks.
func (out *outbound) checkRequested() {
	s := out.session
	isRequested := func(o *outgoing) bool { return o.content == requested && o.phase != finished }
	s.mu.Lock()
	at := slices.IndexFunc(out.queue, isRequested)
	if at < 0 || !s.activeLocked() {
		s.mu.Unlock()
		return
	}
	first := out.queue[at].origin
	s.mu.Unlock()

	floor, isGone := s.account.whereabouts(first)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range out.queue {
		switch {
		case !o.isMissing():
		case o.origin.consumer == first.consumer && o.origin.seq <= floor, o.origin == first && isGone:
			out.finishLocked(o)
		default:
			o.content = evicted
		}
	}
	s.flushLocked()
}

// whereabouts returns the ack floor of a message's consumer, and whether the message is known to have left its stream.
// A failure gives 0 and false.
func (a *account) whereabouts(m origin) (floor uint64, isGone bool) {
	if info, _ := a.js.ConsumerInfo(messageStream, m.consumer); info != nil {
		floor = info.AckFloor.Stream
		if info.NumAckPending == 0 {
			floor = info.Delivered.Stream
		}
	}
	if floor >= m.seq {
		return floor, false
	}
	stored, err := a.js.Message(messageStream, api.MsgGetRequest{Seq: m.seq})
	return floor, stored == nil && err == nil
}
