package jetstream

import (
	"bytes"
	"errors"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// sourceHeader says of a copy where it is from.
const sourceHeader = "Nats-Stream-Source"

// copiedName is what becomes of some of the subjects of an origin.
type copiedName struct {
	from, to string // as configured, ">" for what is not
	renaming *renaming
}

func copiedNames(o *api.StreamSource) ([]copiedName, error) {
	if len(o.Transforms) == 0 {
		from := o.FilterSubject
		if from == "" {
			from = ">"
		}
		return []copiedName{{from: from, to: ">"}}, nil
	}
	names := make([]copiedName, len(o.Transforms))
	for i := range o.Transforms {
		t := &o.Transforms[i]
		r, err := newRenaming(t)
		if err != nil {
			return nil, err
		}
		names[i] = copiedName{from: t.From(), to: t.Destination, renaming: r}
		if t.Destination == "" {
			names[i].to = ">"
		}
	}
	return names, nil
}

// sourceRules is what the header of copies says of the subjects that are copied, and of what they become.
func sourceRules(names []copiedName) string {
	var from, to []string
	for _, n := range names {
		from, to = append(from, n.from), append(to, n.to)
	}
	return strings.Join(from, "\f") + " " + strings.Join(to, "\f")
}

// handle deals with one message, on the service's goroutine.
func (c *copier) handle(m *broker.Message) {
	f := c.feed.Load()
	if f == nil || m.Tag>>feedBits != f.number || f.over.Load() {
		return
	}
	if m.Tag&(1<<feedBits-1) == tagAnswer {
		select {
		case f.answers <- apiAnswer{bytes.Clone(m.Header()), bytes.Clone(m.Body())}:
		default:
		}
		return
	}
	c.heard.Store(c.stream.now())
	if position, ok := deliveredAt(m.Reply); ok {
		c.take(f, m, &position)
		return
	}
	if len(m.Header()) > 0 && bytes.HasPrefix(m.Header(), []byte("NATS/1.0 100")) {
		c.drained()
		c.told(f, m)
	}
}

var (
	errMissed  = errors.New("messages of the origin were missed")
	errRefused = errors.New("the stream refused a copy")
)

// told deals with what the consumer says beside messages.
func (c *copier) told(f *feed, m *broker.Message) {
	answer := bytes.Clone(m.Reply)
	if len(answer) == 0 {
		if last, ok := headerValue(m.Header(), headerLastConsumer); ok && parseSequence(last) != f.delivered {
			f.fail(errMissed)
			return
		}
		stalled, _ := headerValue(m.Header(), headerStalled)
		answer = bytes.Clone(stalled)
	}
	if len(answer) == 0 {
		return
	}
	w := headerWriter{appendOpen(nil, nil)}
	w.addNumber(headerLastConsumer, f.delivered)
	if last := f.last; last > 0 {
		w.addNumber(headerLastStream, last)
	}
	c.progress.promise(func() {
		if !f.over.Load() { // the origin may remove what is confirmed
			c.say(broker.Outgoing{Subject: answer, Header: w.end()})
		}
	})
}

// deliveredAt reads where in a consumer a message was, from the reply subject that it came with.
func deliveredAt(reply []byte) (p ackPosition, ok bool) {
	const before, beforeWithDomain = 4, 6 // tokens in front of the position
	if !bytes.HasPrefix(reply, []byte("$JS.ACK.")) {
		return p, false
	}
	skip := before
	if bytes.Count(reply, []byte{'.'})+1 != before+5 {
		skip = beforeWithDomain
	}
	for range skip {
		at := bytes.IndexByte(reply, '.')
		if at < 0 {
			return p, false
		}
		reply = reply[at+1:]
	}
	return parseAckPosition(reply)
}

// take puts a message of the origin to those that came together with it.
func (c *copier) take(f *feed, m *broker.Message, at *ackPosition) {
	if at.consumer != f.delivered+1 {
		f.fail(errMissed)
		return
	}
	f.delivered, f.last = at.consumer, at.stream
	if !c.progress.begin(at.stream) {
		c.lag.Store(at.pending)
		return
	}
	if c.batch == nil {
		c.batch = batches.Get().(*engine.Batch)
	}
	var header []byte
	if c.mirror {
		header = copiedHeader(nil, m.Header(), false)
	} else {
		header = copiedHeader(nil, m.Header(), true)
		w := headerWriter{appendOpen(nil, header)}
		w.name(sourceHeader)
		w.text = append(append(w.text, c.label...), ' ')
		w.text = strconv.AppendUint(w.text, at.stream, 10)
		w.text = append(append(append(w.text, ' '), c.rules...), ' ')
		w.text = append(w.text, m.Subject...)
		if len(f.identity) > 0 {
			w.text = append(append(w.text, ' '), f.identity...)
		}
		w.text = append(w.text, crlf...)
		header = w.end()
	}
	copy := c.batch.Add(c.rename(m.Subject), header, m.Body(), nil)
	from := &origin{
		by: c, feed: f, at: engine.Bookmark{Name: c.bookmark, Identity: f.identity, Seq: at.stream},
		pending: at.pending, renamed: !bytes.Equal(copy.Subject, m.Subject),
	}
	copy.Tag, copy.Chain = from, &f.chain
	if c.mirror {
		copy.Seq, copy.Time = at.stream, int64(at.stored)
	} else {
		copy.Bookmark = &from.at
	}
}

// rename tells what a subject of the origin becomes.
func (c *copier) rename(name []byte) []byte {
	for i := range c.names {
		n := &c.names[i]
		if subject.Matches(n.from, name) {
			if renamed, ok := n.renaming.append(nil, name); ok {
				return renamed
			}
			return name
		}
	}
	return name
}

// copiedHeader returns a header block as copies have it, appended to dst: without what was meant for the origin alone;
// nothing if that is all.
func copiedHeader(dst, block []byte, source bool) []byte {
	if len(block) == 0 {
		return dst
	}
	start := len(dst)
	dst = append(dst, headerLine...)
	begun := len(dst)
	_, rest, _ := bytes.Cut(block, []byte(crlf))
	for line := range bytes.Lines(rest) {
		switch {
		case len(line) <= len(crlf),
			bytes.HasPrefix(line, []byte("Nats-Expected-")),
			bytes.HasPrefix(line, []byte("Nats-Batch-")),
			source && bytes.HasPrefix(line, []byte(sourceHeader+":")):
		default:
			dst = append(dst, line...)
		}
	}
	if len(dst) == begun {
		return dst[:start]
	}
	return append(dst, crlf...)
}

// drained hands over what came together.
func (c *copier) drained() {
	if b := c.batch; b != nil {
		c.batch = nil
		by := routeSource
		if c.mirror {
			by = routeMirror
		}
		c.stream.admitAll(b, by, needsIngest)
	}
}

// origin is where a copy is from. It is the tag of the message in the engine.
type origin struct {
	by      *copier
	feed    *feed
	at      engine.Bookmark
	pending uint64 // messages behind it at the origin when it was sent
	renamed bool   // the copy has another subject
}

// needsIngest reports whether a copy has to pass the ingest transforms. It has passed them already if it comes from
// the same account and keeps its subject.
func needsIngest(m *engine.Message) bool {
	o := m.Tag.(*origin)
	return o.renamed || o.by.origin.External != nil
}

// settled records the outcome of a copy. Copying stops at a refused message and is retried from there.
func (o *origin) settled(m *engine.Message) {
	err, c := m.Outcome.Err, o.by
	done := err == nil || errors.Is(err, errDropped) || errors.Is(err, engine.ErrSequence) // the last: it came before
	switch {
	case o.feed.refused:
		done = false
	case done:
		c.lag.Store(o.pending)
		c.refusal.Store(nil)
	default:
		o.feed.refused = true
		c.lag.Store(o.pending + 1)
		c.noteRefusal(o.at.Seq, refusalOf(err))
		o.feed.fail(errRefused)
	}
	c.progress.settle(o.at.Seq, done)
}
