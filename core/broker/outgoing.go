package broker

import (
	"bytes"

	"github.com/trellismq/trellis/core/protocol"
)

// Outgoing is a message that a service or a remote sends together with others.
type Outgoing struct {
	// To is the subject whose subscriptions get the message, empty if that is Subject.
	// Receivers are told Subject all the same: what is kept for somebody is handed over
	// as it was published (streams, deliveries).
	To, Subject, Reply []byte
	Header, Body       []byte // Header with its first line, or nil
	// Reached tells, when Send has returned, whether anybody got it.
	Reached bool
	// SkipDenied makes a receiver count as reached even if its permissions deny Subject and it gets nothing.
	SkipDenied bool
}

// Send sends messages in an account, in order. What goes to one receiver is written
// at once. The slices are the caller's again when it returns. A message with white space in its destination, or
// without To in its reply, is logged and not sent.
func (p *participant) Send(accountName string, batch []Outgoing) error {
	return p.send(accountName, batch, nil)
}

// send is Send. With a round, which has to be the caller's, small output is written at the end of that.
func (p *participant) send(accountName string, batch []Outgoing, within *round) error {
	sp, err := p.broker.space(accountName)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	src, err := p.sourceLocked(sp)
	if err != nil {
		return err
	}
	src.enterRow()
	defer src.leaveRow()
	src.now = p.broker.time.Now().UnixNano()
	src.guest = within
	for len(batch) > 0 {
		n := p.sendSome(src, batch)
		batch = batch[n:]
	}
	src.guest = nil
	return nil
}

// sendMost is how many bytes of messages are sent at a time.
const sendMost = 256 << 10

// sendSome sends the first messages of a batch and returns how many those were.
func (p *participant) sendSome(src *Source, batch []Outgoing) int {
	size, n := 0, 0
	for n < len(batch) && (n == 0 || size < sendMost) {
		size += batch[n].room()
		n++
	}
	if cap(p.mu.memory) < size {
		p.mu.memory = make([]byte, 0, size)
	}
	mem := p.mu.memory[:0]
	for i := range batch[:n] {
		o := &batch[i]
		to, reply := o.To, []byte(nil) // the reply of a stored message is built from validated names
		if len(to) == 0 {
			to, reply = o.Subject, o.Reply
		}
		if err := checkSubjects(to, reply); err != nil {
			p.broker.log.Errorf("Message in account %q not sent: %v", src.space.name, err)
			o.Reached = false
			continue
		}
		m := &src.message
		*m = assemble(mem, src.space.name, to, o.Reply, o.Header, o.Body)
		mem = mem[o.room():o.room()]
		if len(o.To) > 0 {
			m.told = frameable(o.Subject)
		}
		src.in.msgs++
		src.in.bytes += int64(len(m.Payload))
		src.storedDenied = false
		o.Reached = src.deliverShown(src.plan(m.Subject), m) || o.SkipDenied && src.storedDenied
	}
	src.endBatch()
	src.message = Message{}
	if cap(p.mu.memory) > sendMost {
		p.mu.memory = nil
	}
	return n
}

// room is how much memory the message takes while it is sent.
func (o *Outgoing) room() int {
	return max(len(o.To), len(o.Subject)) + len(o.Reply) + len(o.Header) + len(o.Body) + len(protocol.CRLF)
}

// deliverShown is deliver for a message whose receivers may be told another subject
// than that of the plan.
func (s *Source) deliverShown(p *plan, m *Message) bool {
	if m.told == nil {
		return s.deliver(p, m)
	}
	if p.asksAbout(s, m.told) {
		return s.setAside(p, m)
	}
	s.endRun()
	return s.deliverEach(p, m)
}

// asksAbout reports whether transformers in front of p's destinations are to be asked
// about messages whose receivers are told a subject.
func (p *plan) asksAbout(s *Source, told []byte) bool {
	for _, l := range p.legs {
		if l.behind != nil {
			return true
		}
		if _, name, done := l.way.Settle(s.broker.ctx, told); !done || !bytes.Equal(name, told) {
			return true
		}
	}
	return false
}

// showing is a destination as it is while another subject is shown to it.
type showing struct {
	destination
	prefixed []byte
}

// showing returns d with a subject that takes the place of its own. It is valid until
// the next call.
func (s *Source) showing(d *destination, name []byte) *destination {
	t := &s.shown
	t.destination = *d
	t.name = name
	if d.staged.target.framer == nil {
		t.prefixed = protocol.AppendPrefix(t.prefixed[:0], name, d.sub.key)
		t.prefix = t.prefixed
	}
	return &t.destination
}
