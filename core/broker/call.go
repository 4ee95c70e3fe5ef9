package broker

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
)

// call is a service of another account that messages on a subject are requests to
// (accounts, service imports).
type call struct {
	service takenService
	plan    *plan // in the exporter's account
	leg     *leg  // the last in front of it, nil for none
	other   *plan // for the last subject that transformers have made of the plan's
}

// request is what a plan in an exporter's account belongs to.
type request struct {
	space *space
	// passed are the exports that requests came through, this account's last. None
	// is passed twice.
	passed []*exchange.Export
}

// mostCalls bounds how many accounts a request is handed on by.
const mostCalls = 32

// fillCalls works out which services are asked by messages on p's subject in sp, and
// whether such messages are answers of a service.
func (p *plan) fillCalls(s *Source, sp *space) {
	p.calls = nil
	p.answers = bytes.HasPrefix(p.subject, []byte(servicePrefix))
	for _, service := range sp.takes.Load().services {
		if !subject.Matches(service.Local, p.subject) {
			continue
		}
		next := &request{space: service.space}
		if p.within != nil {
			next.passed = slices.Clone(p.within.passed)
		}
		if slices.Contains(next.passed, service.Export) || len(next.passed) >= mostCalls {
			sp.reportLoop(s.broker, p.subject)
			continue
		}
		next.passed = append(next.passed, service.Export)
		c := call{service: service, plan: &plan{within: next}}
		c.plan.fillWithin(s, service.AppendRemote(nil, p.subject))
		c.plan.fillMapped(s, service.space)
		if s.beyond() {
			c.putBefore(s, p, sp)
		}
		p.calls = append(p.calls, c)
		p.size += c.plan.size
	}
}

// reportLoop tells, once, that a request would go round between accounts.
func (sp *space) reportLoop(b *Broker, subject []byte) {
	if !sp.looped.Swap(true) {
		b.log.Warnf("Requests on %q in account %q would go round between accounts; they are not handed on again", subject, sp.name)
	}
}

// fillWithin is fill for requests that reach the account that p is within.
func (p *plan) fillWithin(s *Source, name []byte) {
	p.begin(s, p.within.space, name)
	p.fillInterest(s, p.within.space)
}

// call asks the service, and reports whether anybody got the request.
func (s *Source) call(c *call, m *Message) bool {
	came := m.passed.behind(c.leg)
	if came == nil {
		return s.callOn(c, c.plan, m)
	}
	asked := true
	came.each(func(t *passage.Traveller) {
		asked = s.callOn(c, c.planFor(s, t.Subject), s.changed(m, t)) && asked
	})
	return asked
}

// planFor is the plan for requests that have a subject in the exporter's account.
func (c *call) planFor(s *Source, subject []byte) *plan {
	switch {
	case bytes.Equal(c.plan.subject, subject):
		return c.plan
	case c.other == nil || !bytes.Equal(c.other.subject, subject):
		c.other = &plan{within: c.plan.within}
		c.other.fillWithin(s, subject)
		c.other.fillMapped(s, c.service.space)
	}
	return c.other
}

// callOn is call with the plan for the subject that the request has in the exporter's
// account.
func (s *Source) callOn(c *call, p *plan, m *Message) bool {
	if !p.fresh(s) {
		p.refill(s)
		p.fillMapped(s, c.service.space)
	}
	if p.mapped != nil {
		p = s.mapTo(p)
	}
	if s.tracing != nil {
		return s.callTraced(c, p, m)
	}
	return s.ask(c, p, m)
}

// ask is call, with the plan for the request.
func (s *Source) ask(c *call, p *plan, m *Message) bool {
	if p.shape == shapeNobody && c.service.Export.Latency == nil {
		return false
	}
	s.abroad = true
	request := s.borrow()
	defer s.giveBack(request)
	answer := s.request(c, p, m, request)
	if s.deliverSpecial(p, request) {
		return true
	}
	if answer != nil {
		answer.finish(nobodyServes, nil)
	}
	return false
}

// request makes r what the service gets of m, and returns the answer that is expected, if
// any. The bytes of r stay where they are until the batch ends.
func (s *Source) request(c *call, p *plan, m, r *Message) *answer {
	reply := m.Reply
	var expected *answer
	from := s.originOf(c, m)
	latency := s.measure(c, m, from)
	switch {
	case len(reply) == 0:
		latency.end(withoutReply, nil)
	case !bytes.HasPrefix(reply, []byte(ackPrefix)):
		expected = s.expect(c, m, latency)
		reply = []byte(expected.subject)
	}
	header := from.header(&s.made, m.Header())
	room := s.made.room(messageRoom(p.subject, reply, header, m.Body()))
	*r = assemble(room, c.service.space.name, p.subject, reply, header, m.Body())
	r.origin, r.Connection = from, m.Connection
	return expected
}

// Prefixes of reply subjects that mean something to the broker itself.
const (
	servicePrefix = "_R_."
	ackPrefix     = "$JS.ACK."
)

// requestInfo is the name of the header that says where a request comes from.
const requestInfo = "Nats-Request-Info"

// statusLine begins a header block.
const statusLine = "NATS/1.0" + protocol.CRLF

// appendWithHeader appends a header block with one header more, and none of that name
// before.
func appendWithHeader(out, block []byte, name string, value []byte) []byte {
	first, rest, ok := bytes.Cut(block, []byte(protocol.CRLF))
	if ok && hasHeader(first, name) {
		first, _, _ = bytes.Cut(first, []byte{'\n'})
	}
	if !ok {
		first, rest = []byte(statusLine[:len(statusLine)-len(protocol.CRLF)]), []byte(protocol.CRLF)
	}
	out = append(append(out, first...), protocol.CRLF...)
	for {
		line, more, ok := bytes.Cut(rest, []byte(protocol.CRLF))
		if len(line) == 0 || !ok {
			break
		}
		if !hasHeader(line, name) {
			out = append(append(out, line...), protocol.CRLF...)
		}
		rest = more
	}
	out = append(append(append(out, name...), ": "...), value...)
	return append(out, protocol.CRLF+protocol.CRLF...)
}

// hasHeader reports whether anybody would find a header of that name in a line. Clients take a bare line feed for the end of one, too, and
// overlook blanks around names.
func hasHeader(line []byte, name string) bool {
	for part := range bytes.Lines(line) {
		if key, _, _ := bytes.Cut(part, []byte{':'}); bytes.EqualFold(bytes.TrimSpace(key), []byte(name)) {
			return true
		}
	}
	return false
}
