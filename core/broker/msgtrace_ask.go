package broker

import (
	"bytes"
	"iter"
	"strings"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
)

// Headers of a message that asks to be traced.
const (
	traceDest    = "Nats-Trace-Dest"
	traceOnly    = "Nats-Trace-Only"
	traceOrigin  = "Nats-Trace-Origin-Account"
	traceAccepts = "Accept-Encoding"
	// traceDisabled is the destination of messages that no server is to trace.
	traceDisabled = "trace disabled"
)

// asksForTrace is a quick look at whether a message with this header block may be one
// to trace; traceOf decides.
func (s *Source) asksForTrace(block []byte) bool {
	text := subject.View(block)
	if s.broker.tracer.Load() == nil || !strings.HasPrefix(text, statusLine) {
		return false
	}
	return strings.Contains(text[len(statusLine):], traceDest) || s.space.account.Trace() != nil && hasTraceParent(block)
}

// hasTraceParent reports whether some line of a header block begins like the header of
// other systems.
func hasTraceParent(block []byte) bool {
	for {
		i := bytes.IndexByte(block, '\n')
		if i < 0 {
			return false
		}
		block = block[i+1:]
		if n := len(traceParent); len(block) > n && block[n] == ':' && isTraceParent(block[:n]) {
			return true
		}
	}
}

// isTraceParent reports whether a header is the one of other systems, in any case.
func isTraceParent(name []byte) bool {
	return len(name) == len(traceParent) && strings.EqualFold(string(name), traceParent)
}

// headers yields names and values of a header block, the values without blanks around
// them. A line that was not ended does not count.
func headers(block []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		_, rest, _ := bytes.Cut(block, []byte(protocol.CRLF))
		for {
			line, more, whole := bytes.Cut(rest, []byte(protocol.CRLF))
			if !whole {
				return
			}
			rest = more
			if name, value, ok := bytes.Cut(line, []byte{':'}); ok && !yield(name, bytes.TrimSpace(value)) {
				return
			}
		}
	}
}

// traceWish is what the headers of a message say about tracing it.
type traceWish struct {
	header   map[string][]string
	external bool // a traceparent says that the message is to be traced
}

func wishOf(block []byte) traceWish {
	w := traceWish{header: make(map[string][]string)}
	for name, value := range headers(block) {
		if len(name) == 0 || len(value) == 0 {
			continue
		}
		w.header[string(name)] = append(w.header[string(name)], string(value))
		if isTraceParent(name) && isSampled(string(value)) {
			w.external = true
		}
	}
	return w
}

// isSampled reports whether a traceparent asks for a trace.
func isSampled(value string) bool {
	fields := strings.Split(value, "-")
	return len(fields) == 4 && len(fields[3]) == 2 && oddHex(fields[3])
}

// first returns the first value of a header, empty when there is none.
func (w *traceWish) first(name string) string {
	value, _ := first(w.header, name)
	return value
}

// only reports whether the message is to be traced instead of delivered.
func (w *traceWish) only() bool {
	switch strings.ToLower(w.first(traceOnly)) {
	case "1", "true", "on":
		return true
	}
	return false
}

// traceOf decides whether the client's message m is traced: t is nil when it is not,
// and ok is false when it is not delivered either. A message that others must not
// trace is changed to say so (client protocol, message tracing, activation).
func (c *Client) traceOf(m *Message) (t *Trace, ok bool) {
	s := &c.source
	w := wishOf(m.Header())
	t = &Trace{Account: s.space.name, Destination: w.first(traceDest), Accepts: w.first(traceAccepts), clock: c.broker.time.Now}
	t.message = traceRequest{Header: w.header, Size: len(m.Payload)}
	origin := w.first(traceOrigin)
	switch {
	case t.Destination == traceDisabled:
		return nil, true
	case t.Destination == "" && !w.external:
		return nil, true
	case origin != "":
		c.errorf("Message tracing disabled because of header %q with value=%q", traceOrigin, origin)
		*m = m.tracedTo(traceDisabled)
		return nil, true
	case t.Destination == "":
		return c.externalTrace(t, m), true
	}
	t.only = w.only()
	switch {
	case !subject.ValidPublish(t.Destination):
		c.errorf("Destination %q is not valid, won't be able to trace events", t.Destination)
		return nil, !t.only
	case !c.mayTraceTo([]byte(t.Destination)):
		c.denyPublish([]byte(t.Destination))
		return nil, false
	}
	return t, true
}

// externalTrace returns t for one in so many messages, and nil for others, which it
// changes so that nobody traces them.
func (c *Client) externalTrace(t *Trace, m *Message) *Trace {
	rule := c.source.space.account.Trace()
	switch {
	case rule == nil:
		return nil
	case !rule.Chosen():
		*m = m.tracedTo(traceDisabled)
		return nil
	}
	t.Destination = rule.Destination
	return t
}

// mayTraceTo reports whether the client may publish on the destination of a trace.
// That it may be the reply to something does not count.
func (c *Client) mayTraceTo(destination []byte) bool {
	s := &c.source
	return s.publisher().MayPublish(destination) && (s.permissions == nil || s.permissions.CanPublish(destination))
}

// tracedTo is m with another destination for its trace, in memory of its own.
func (m *Message) tracedTo(destination string) Message {
	block := appendWithHeader(nil, m.Header(), traceDest, []byte(destination))
	r := ownMessage(m.Account, m.Subject, m.Reply, block, m.Body())
	r.origin = m.origin
	return r
}
