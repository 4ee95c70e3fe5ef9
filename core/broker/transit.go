package broker

import (
	"cmp"
	"sync"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/sdk/transform"
)

// transit is messages of a client that are on their way through transformers which
// see every message, in order. It belongs to the goroutine that serves the client.
type transit struct {
	queue    []passing
	done     int       // of queue
	replaced []passing // scratch
	families []family
	memory   keepsake // of what is new in the messages; some may be staged until the batch ends
	inquiry  *inquiry

	waiting *wait
	// deferred is what comes behind the queue and was not executed yet, with its plan
	// when it is a message.
	deferred     *protocol.Op
	deferredPlan *plan
}

// passing is a message on its way.
type passing struct {
	Message
	at     int            // its place in the row, behind stage once that is known
	stage  *passage.Stage // it is to be shown to, or was when its way ended
	family int
	// ended is how its way ended, Dropped or Rejected; Unanswered while it goes on.
	ended  transform.Verdict
	reason string
}

// family is what one published message has become so far.
type family struct {
	name     []byte // it was published on
	left     int    // of its messages on their way
	made     int    // of its messages, where one became several
	refused  bool   // the publisher was told
	reached  bool   // somebody
	stranded bool   // a message of it reached nobody
}

const (
	runItems = passage.MostShown // messages that are shown together, and published together
)

var transits = sync.Pool{New: func() any { return new(transit) }}

// busy reports whether messages are on their way.
func (t *transit) busy() bool { return t != nil && t.done < len(t.queue) }

// setOut makes m, published on name, the last of the queue. It is shown to p's stage. Its
// bytes stay where they were read, as all do until the batch ends.
func (c *Client) setOut(p *plan, m *Message, name []byte) {
	if c.transit == nil {
		c.transit = transits.Get().(*transit)
	}
	t := c.transit
	t.families = another(t.families)
	f := &t.families[len(t.families)-1]
	f.name, f.left = name, 1
	t.queue = another(t.queue)
	last := &t.queue[len(t.queue)-1]
	last.at, last.stage, last.family = p.next, p.stage, len(t.families)-1
	// All that take sets, one by one: a copy of the whole would wait for what was just written.
	last.Account, last.Connection, last.Subject, last.Reply = m.Account, m.Connection, name, m.Reply
	last.HeaderSize, last.Payload, last.tail = m.HeaderSize, m.Payload, m.tail
	if string(p.subject) != string(name) { // it was mapped, and p may be another subject's by then
		last.Subject = t.memory.copy(p.subject)
	}
}

// pump shows the messages on their way to their transformers and delivers what becomes
// of them, until there are no more or the client is parked.
func (c *Client) pump() Status {
	t := c.transit
	for t.done < len(t.queue) {
		m := &t.queue[t.done]
		if m.ended != transform.Unanswered {
			c.fall(m)
			continue
		}
		if p := c.nextStage(m); p != nil {
			c.advance(p, m)
			continue
		}
		n := 1
		for ; n < runItems && t.done+n < len(t.queue); n++ {
			next := &t.queue[t.done+n]
			if next.ended != transform.Unanswered || next.stage == nil && c.nextStage(next) != nil || next.stage != m.stage {
				break
			}
		}
		if status := c.consult(n); status != More {
			return status
		}
	}
	t.queue, t.families, t.done = emptied(t.queue), emptied(t.families), 0
	return More
}

// nextStage finds out which transformer has to see m. When there is none it returns
// the plan for m, which says what to do without one.
func (c *Client) nextStage(m *passing) *plan {
	if m.stage != nil {
		return nil
	}
	p := c.source.planAt(m.at, m.Subject)
	if p.stage == nil || p.turn != nil {
		return p
	}
	m.stage, m.at = p.stage, p.next
	return nil
}

// advance carries out p for m, the first of the queue, and if it delivers, for those behind m that it is the plan of as well.
func (c *Client) advance(p *plan, m *passing) {
	t := c.transit
	if p.turn != nil {
		c.apply(p, p.turn.draw(&c.source), *m)
		c.requeue(1)
		return
	}
	for {
		t.done++
		f := &t.families[m.family]
		f.left--
		c.land(p, &m.Message, f)
		c.conclude(f, &m.Message)
		if t.done == len(t.queue) || !t.queue[t.done].follows(m) || !p.fresh(&c.source) {
			return
		}
		m = &t.queue[t.done]
	}
}

// follows reports whether m has the same way before it as another one, which nobody is to be shown.
func (m *passing) follows(other *passing) bool {
	return m.stage == nil && m.at == other.at && string(m.Subject) == string(other.Subject)
}

// apply has an alternative take the place of m.
func (c *Client) apply(p *plan, i int, m passing) {
	t, a := c.transit, &p.turn.alternatives[i]
	m.stage, m.at = p.stage, p.next
	switch {
	case a.once:
		var r transform.Result
		if answer := c.source.consider(p.stage, p.subject); i < answer.Alternatives(0) {
			answer.Read(0, i, &r)
		}
		c.replace(&m, &r)
	case a.verdict == transform.Unchanged, a.verdict == transform.Replaced:
		if !c.multiply(&m, len(a.plans)) {
			t.replaced = append(t.replaced, m)
			return
		}
		for _, next := range a.plans {
			x := m
			x.Subject, x.at, x.stage = t.memory.copy(next.subject), next.at, nil
			t.replaced = append(t.replaced, x)
		}
	default:
		m.end(a.verdict, a.reason)
		t.replaced = append(t.replaced, m)
	}
}

// replace has all that a result makes of m take its place, which m's stage was asked about.
func (c *Client) replace(m *passing, r *transform.Result) {
	t, several := c.transit, r.Messages
	if several > 1 && !c.multiply(m, several) {
		t.replaced = append(t.replaced, *m)
		return
	}
	for n := range max(several, 1) {
		t.replaced = append(t.replaced, *m)
		c.become(&t.replaced[len(t.replaced)-1], r, n)
	}
}

// become makes m what a result says, or message n of those that it says.
func (c *Client) become(m *passing, r *transform.Result, n int) {
	switch r.Verdict {
	case transform.Unchanged:
		m.stage = nil
	case transform.Replaced:
		var made transform.Message
		made.Header, made.Payload = m.Header(), m.Body()
		parts := r.Alter(n, &made)
		size := len(made.Header) + len(made.Payload)
		if most := c.maxPayload.Load(); most >= 0 && int64(size) > most {
			c.errorf("Transform %s: a message of %d bytes exceeds the maximum payload", m.stage.Name, size)
			m.end(transform.Unanswered, "")
			return
		}
		c.transit.memory.change(&m.Message, parts, &made)
		m.stage = nil
	default:
		m.end(r.Verdict, string(r.Reason()))
	}
}

// multiply notes that m becomes n messages. When that is too many, its way ends.
func (c *Client) multiply(m *passing, n int) bool {
	if n == 1 {
		return true
	}
	f := &c.transit.families[m.family]
	if f.made+n > passage.MostMade {
		c.errorf("Transform %s: a message on %q becomes more than %d", m.stage.Name, f.name, passage.MostMade)
		m.end(transform.Unanswered, "")
		return false
	}
	f.made += n
	f.left += n - 1
	return true
}

// end ends the way of m, which its stage answered like this or, when Unanswered, not.
// What that means for the publisher is told when it is m's turn.
func (m *passing) end(v transform.Verdict, reason string) {
	if v == transform.Unanswered {
		v, reason = m.stage.Failure, cmp.Or(reason, passage.NoAnswer)
	}
	if v == transform.Unchanged {
		m.stage = nil
	} else {
		m.ended, m.reason = v, reason
	}
}

// fall takes m, whose way has ended, from the queue, and tells its publisher.
func (c *Client) fall(m *passing) {
	t := c.transit
	t.done++
	f := &t.families[m.family]
	f.left--
	if m.ended == transform.Rejected && !f.refused {
		f.refused = true
		c.refusePublish(&m.Message, f.name, m.stage.Name, m.reason)
	}
	c.conclude(f, &m.Message)
}

// conclude tells the publisher, when nothing of what it published is left on its way.
func (c *Client) conclude(f *family, last *Message) {
	if f.left > 0 || f.refused {
		return
	}
	if c.options.Verbose {
		c.tell(protocol.OKLine)
	}
	if f.stranded && !f.reached && len(last.Reply) > 0 {
		c.nobody(last)
	}
}

// requeue puts what takes the place of the first n messages of the queue there.
func (c *Client) requeue(n int) {
	t := c.transit
	t.replaced = append(t.replaced, t.queue[t.done+n:]...)
	t.queue, t.replaced, t.done = t.replaced, emptied(t.queue), 0
}

// endTransit gives back what messages on their way have used. The batch is over, or
// the connection.
func (c *Client) endTransit() {
	t := c.transit
	if t == nil {
		return
	}
	if t.waiting != nil {
		c.stopWaiting()
	}
	c.transit = nil
	t.memory.free()
	*t = transit{
		queue: emptied(t.queue), replaced: emptied(t.replaced), families: emptied(t.families),
		memory: t.memory, inquiry: t.inquiry,
	}
	transits.Put(t)
}

// another is s with one more element, which is zero, as everything is behind the end of what was
// only emptied.
func another[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	return append(s, *new(T))
}

// emptied is s without elements, and without what they refer to.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}
