package broker

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// ServiceOptions describe a service.
type ServiceOptions struct {
	Name string
	// MaxPending bounds the inbox, in bytes; default 16 MiB. When it is full,
	// publishers are held back within the producer-stall limits, and then
	// requests are refused.
	MaxPending int64
	// Refusal is the answer to a request that found the inbox full: a header block and
	// what follows it. Default: the status 503.
	Refusal Refusal
	// NoEcho keeps from the service what it publishes itself.
	NoEcho bool
	// Handle is called with one message after the other, on the service's own
	// goroutine. The message is valid during the call only.
	Handle func(m *Message)
	// Try, if not nil, is offered a message before Handle when it comes alone, from a client,
	// and nothing else waits for the service. It is called by the goroutine that serves the
	// client, which saves waking another, and must not wait. It reports whether that was
	// all; if not, Handle gets the message. Several may call it at a time, also beside Handle.
	Try func(m *Message) bool
	// Now, if not nil, has a message in the place of Handle and Drained when it is all that a client
	// has sent at a time, nothing else waits for the service, and Suits agrees, if that is not nil. Both are called by the
	// goroutine that serves the client, and never beside Handle. Suits must not wait. The client waits
	// until Now returns; as soon as others may have their messages handled it calls release.
	Now   func(m *Message, release func())
	Suits func(m *Message) bool
	// Drained, if not nil, is called on the same goroutine whenever Handle has had all
	// messages that came together: what was gathered is to be dealt with now.
	Drained func()
	// Trace, if not nil, is shown each traced message for the service, on the publisher's goroutine. It returns what a
	// stream would do with the message, or nil for no event, and must change nothing. A service that has it gets no
	// trace-only messages, and gets other traced messages with tracing disabled in their header.
	Trace func(m *Message) *StreamTrace
}

// Refusal is a message as it is answered, without its subject.
type Refusal struct{ Header, Body []byte }

const defaultInbox = 16 << 20

// overloaded is what services answer that have no refusal of their own.
var overloaded = Refusal{Header: []byte("NATS/1.0 503 Service Overloaded\r\n\r\n")}

// Service is something inside this process that takes part in accounts as a
// client does: it subscribes, gets its messages through a bounded inbox of its
// own, and publishes. All methods are safe for concurrent use.
type Service struct {
	participant
	name     string
	inbox    inbox
	try      func(m *Message) bool            // may be nil
	now      func(m *Message, release func()) // may be nil
	suits    func(m *Message) bool            // may be nil
	trace    func(m *Message) *StreamTrace    // may be nil
	release  func()                           // of the inbox, after now
	refusal  Refusal
	refusals atomic.Int64
}

// NewService makes a service. Close ends it.
func (b *Broker) NewService(o ServiceOptions) (*Service, error) {
	setDefault(&o.MaxPending, defaultInbox)
	if o.Refusal.Header == nil {
		o.Refusal = overloaded
	}
	s := &Service{name: o.Name, inbox: inbox{handle: o.Handle, drained: o.Drained}, try: o.Try, now: o.Now, suits: o.Suits, refusal: o.Refusal}
	s.trace = o.Trace
	s.inbox.queue = &s.target.out
	s.release = s.target.out.vacate
	s.init(b, KindService, &s.inbox, s, &outboxLimits{maxPending: o.MaxPending, refuse: true})
	s.target.framer, s.target.service, s.echo = inboxFramer{}, s, !o.NoEcho
	return s, b.enrol(s)
}

// Name is what the service was called.
func (s *Service) Name() string { return s.name }

// Refused is how many messages found the inbox full.
func (s *Service) Refused() int64 { return s.refusals.Load() }

// Behind reports whether more messages wait than Handle has had. Only Drained may call it.
func (s *Service) Behind() bool { return s.inbox.behind }

// Subscribe asks for messages of an account. The queue may be empty.
func (s *Service) Subscribe(accountName, subject, queue string) error {
	return s.subscribe(accountName, subject, queue, 1, nil)
}

// SubscribeTagged is Subscribe for a service that wants to know by which of its
// subscriptions a message came: they have the tag. Subscribing again changes it.
func (s *Service) SubscribeTagged(tag uint32, accountName, subject, queue string) error {
	return s.subscribe(accountName, subject, queue, 1, binary.LittleEndian.AppendUint32(nil, tag))
}

// Close ends the service. Messages still in its inbox are lost.
func (s *Service) Close() {
	if s.leave() {
		s.broker.leaveEverywhere(s)
		s.target.out.close(false)
		s.broker.dismiss(s)
	}
}

// tried are the messages that services try.
var tried = sync.Pool{New: func() any { return new(Message) }}

// take has the service try a frame that it may have at once, and reports whether that was all.
func (s *Service) take(from *Source, frame []byte, n traffic) bool {
	if s.try == nil || !s.target.out.idle() {
		return false
	}
	m := tried.Get().(*Message)
	defer tried.Put(m)
	if !from.isAlone() {
		m.round = from.round
	}
	taken := readFrame(frame, m) == len(frame) && s.try(m)
	m.round = nil
	if taken {
		s.target.out.count(n)
	}
	return taken
}

// Answer is Send for what Try has to say about a message, in its account. Where the goroutine serves other clients as
// well, small answers are written when all have had their turn: each write wakes somebody who wants the processor.
func (s *Service) Answer(m *Message, batch []Outgoing) error {
	return s.send(m.Account, batch, m.round)
}

// takeNow has the service deal with a frame from a source at once, and reports whether it has.
func (s *Service) takeNow(from *Source, frame []byte, n traffic) bool {
	if s.now == nil || !s.target.out.occupy() {
		return false
	}
	m := tried.Get().(*Message)
	defer tried.Put(m)
	if readFrame(frame, m) != len(frame) || s.suits != nil && !s.suits(m) {
		s.release()
		return false
	}
	from.willWait()
	s.now(m, s.release)
	s.target.out.count(n)
	return true
}

// refuse answers the requests among bufs, frames of this service that its inbox
// did not take.
func (s *Service) refuse(bufs [][]byte) {
	var replies [][2]string
	var rest []byte
	for _, b := range bufs {
		rest = append(rest, b...)
	}
	for len(rest) > 0 {
		var m Message
		n := readFrame(rest, &m)
		if n == 0 {
			break
		}
		rest = rest[n:]
		s.refusals.Add(1)
		if len(m.Reply) > 0 {
			replies = append(replies, [2]string{m.Account, string(m.Reply)})
		}
	}
	if len(replies) == 0 {
		return
	}
	// Not here: the caller is a publisher in the middle of sending.
	go func() {
		for _, r := range replies {
			if err := s.Publish(r[0], r[1], "", s.refusal.Header, s.refusal.Body); errors.Is(err, ErrClosed) {
				return
			}
		}
	}()
}

// The service's side of its outbox: an inbox refuses, and has no deadline and no
// broken pipe.
func (s *Service) overLimit()                       {}
func (s *Service) overdue(backlog) bool             { return true }
func (s *Service) recovered(backlog, time.Duration) {}
func (s *Service) broken(error)                     {}

// inbox is the transport of a service: whatever is sent is queued, and the
// writer goroutine of its outbox is where the service's code runs.
type inbox struct {
	handle  func(m *Message)
	drained func() // may be nil
	partial []byte // of a frame cut by the end of a chunk
	queue   *outbox
	handled traffic // since drained was called
	behind  bool    // more waited when the last of them was handled
	message Message
	closed  atomic.Bool
}

// TryWrite implements Transport: nothing is handled on a publisher's goroutine.
func (in *inbox) TryWrite([][]byte) (int, error) { return 0, nil }

// Write implements Transport.
func (in *inbox) Write(bufs [][]byte) (int, error) {
	total := 0
	for _, b := range bufs {
		total += len(b)
		rest := in.take(in.complete(b))
		in.partial = append(in.partial, rest...)
	}
	if in.drained == nil || in.closed.Load() {
		return total, nil
	}
	in.behind = in.queue.pendingBytes() > int64(total) // the queue still has the bytes of this write
	if !in.gathers() {
		in.handled = traffic{}
		in.drained()
	}
	return total, nil
}

// A service has so many messages, or bytes of them, before it deals with them, if they are there: a chunk of the queue has only few large ones.
const (
	gatherMessages = 64
	gatherBytes    = 192 << 10
)

// gathers reports whether more messages are to join those that were handled.
func (in *inbox) gathers() bool {
	return in.handled.msgs < gatherMessages && in.handled.bytes < gatherBytes && in.behind
}

// complete handles the partial frame, if there is one, as soon as b has the rest of it, and returns what is behind that.
func (in *inbox) complete(b []byte) []byte {
	for len(in.partial) > 0 && len(b) > 0 && !in.closed.Load() {
		missing := frameHead - len(in.partial)
		if missing <= 0 {
			missing = frameEnd(frameLengths(in.partial)) - len(in.partial)
		}
		n := min(missing, len(b))
		in.partial = append(in.partial, b[:n]...)
		b = b[n:]
		if len(in.take(in.partial)) == 0 {
			in.partial = in.partial[:0]
		}
	}
	return b
}

// take handles the whole frames at the start of b and returns the rest.
func (in *inbox) take(b []byte) []byte {
	for len(b) > 0 && !in.closed.Load() {
		n := readFrame(b, &in.message)
		if n == 0 {
			break
		}
		in.handle(&in.message)
		in.handled.add(traffic{1, int64(n)})
		b = b[n:]
	}
	return b
}

// Interrupt implements Transport.
func (in *inbox) Interrupt() { in.closed.Store(true) }

// inboxFramer frames messages for services: the tag of the subscription, the number of
// the client, five lengths, then account, subject, reply, payload and CRLF.
type inboxFramer struct{}

const (
	frameTag  = 4
	frameHead = frameTag + 8 + 5*4
)

// AppendFrame implements Framer.
func (inboxFramer) AppendFrame(dst, key []byte, m *Message) []byte {
	var tag [frameTag]byte
	copy(tag[:], key)
	dst = append(dst, tag[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, m.Connection)
	for _, n := range [...]int{len(m.Account), len(m.Subject), len(m.Reply), m.HeaderSize, len(m.Payload)} {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	dst = append(dst, m.Account...)
	dst = append(dst, m.Subject...)
	dst = append(dst, m.Reply...)
	dst = append(dst, m.Payload...)
	return append(dst, '\r', '\n')
}

// frameLengths are the five lengths in the head of a frame.
func frameLengths(head []byte) (n [5]int) {
	for i := range n {
		n[i] = int(binary.LittleEndian.Uint32(head[frameTag+8+4*i:]))
	}
	return n
}

// frameEnd is how long a frame with such lengths is.
func frameEnd(n [5]int) int { return frameHead + n[0] + n[1] + n[2] + n[4] + 2 }

// readFrame reads the frame at the start of b and returns its length, 0 when it
// is not whole. m may be the message before, whose account is mostly the same.
func readFrame(b []byte, m *Message) int {
	if len(b) < frameHead {
		return 0
	}
	m.Tag, m.Connection = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint64(b[frameTag:])
	n := frameLengths(b)
	end := frameEnd(n)
	if len(b) < end {
		return 0
	}
	at := frameHead
	next := func(n int) []byte {
		part := b[at : at+n]
		at += n
		return part
	}
	if account := next(n[0]); string(account) != m.Account {
		m.Account = string(account)
	}
	m.Subject, m.Reply = next(n[1]), next(n[2])
	m.HeaderSize, m.Payload = n[3], next(n[4])
	return end
}
