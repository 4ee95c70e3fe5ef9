package jetstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// mostSubjects is how many subjects a request for the last message of each may be about.
const mostSubjects = 1024

// defaultMaxBytes ends an answer to a request that does not say how many bytes it may have.
const defaultMaxBytes = 64 << 20

// take answers a direct get, on the service's goroutine.
func (r *answerer) take(m *broker.Message) {
	if len(m.Reply) == 0 {
		return
	}
	asked, refusal := understand(m)
	if refusal != "" {
		r.say(bytes.Clone(m.Reply), refusal)
		return
	}
	reply := bytes.Clone(m.Reply)
	switch {
	case len(asked.MultiLast) > 0:
		r.getLatest(reply, asked)
	case asked.Batch > 0:
		r.getBatch(reply, asked)
	default:
		r.getOne(r.ctx, reply, asked, lookup(asked))
	}
}

// tryFor is how long a client's goroutine may wait for the store, at least; at most it is twice that. After that the service's does,
// and nothing is tried meanwhile.
const tryFor = 5 * time.Millisecond

// occasion is a context for all who try at about the same time: to set a timer for each would cost more than most of their answers.
type occasion struct {
	mu     sync.Mutex
	ctx    context.Context
	cancel context.CancelFunc // not called: it ends by itself, or with the reader
	since  time.Time
}

// within returns a context that ends in one to two times tryFor, or with parent, which is always the same. Now is real time, as that of contexts is.
func (o *occasion) within(parent context.Context, now time.Time) context.Context {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ctx == nil || now.Sub(o.since) >= tryFor {
		o.ctx, o.cancel = context.WithTimeout(parent, 2*tryFor)
		o.since = now
	}
	return o.ctx
}

// try answers a plain request for the last message of a subject on the goroutine of the client who asks, unless the store takes its
// time or fails.
func (r *reader) try(m *broker.Message) bool {
	if m.Tag != tagGetLast || len(m.Reply) == 0 || len(m.Payload) > 0 || subject.HasWildcard(subject.View(m.Subject)) {
		return false
	}
	a := answerers.Get().(*answerer)
	defer answerers.Put(a)
	a.reader, a.tried = r, m
	q := engine.Lookup{Select: engine.Latest, Filters: []string{subject.View(directSubject(m.Subject))}, Now: true}
	answered := a.getOne(r.occasion.within(r.ctx, time.Now()), m.Reply, &api.MsgGetRequest{}, &q)
	a.drained()
	a.reader, a.tried = nil, nil
	return answered
}

// understand reads a request, and says what is wrong with it.
func understand(m *broker.Message) (asked *api.MsgGetRequest, refusal string) {
	if value, found := headerValue(m.Header(), "Nats-Required-Api-Level"); found {
		if level, err := strconv.Atoi(string(value)); err != nil || level > api.Level {
			return nil, "412 Required Api Level"
		}
	}
	asked = new(api.MsgGetRequest)
	body := m.Body()
	named := m.Tag == tagGetLast
	if len(body) > 0 {
		if err := json.Unmarshal(body, asked); err != nil {
			return nil, "408 Malformed Request"
		}
	}
	selects := asked.Selects() || len(asked.MultiLast) > 0
	switch {
	case named && (selects || asked.Batch != 0):
		return nil, "408 Bad Request"
	case named:
		asked.LastFor = string(directSubject(m.Subject))
	case !selects:
		return nil, "408 Empty Request"
	case asked.Conflicting() || asked.ConflictingBatch():
		return nil, "408 Bad Request"
	}
	return asked, ""
}

// directSubject is what stands behind the stream's name in the subject of a direct get.
func directSubject(name []byte) []byte {
	const before = 5 // $JS.API.DIRECT.GET and the stream
	for range before {
		name = name[bytes.IndexByte(name, '.')+1:]
	}
	return name
}

// say answers with a status.
func (r *answerer) say(reply []byte, status string) {
	r.out = append(r.out, broker.Outgoing{Subject: reply, Header: []byte(headerVersion + " " + status + crlf + crlf)})
}

// getOne answers with one message. A lookup that is for now is not answered when it fails: it can be made again.
func (r *answerer) getOne(ctx context.Context, reply []byte, asked *api.MsgGetRequest, q *engine.Lookup) (answered bool) {
	if _, err := r.stream.engine.Get(ctx, q, &r.page); err != nil {
		if q.Now && !errors.Is(err, engine.ErrNotFound) {
			return false
		}
		r.sayNone(reply, err, "404 Message Not Found")
		return true
	}
	m := &r.page.Records[0]
	start := len(r.text)
	r.text = append(r.text, m.Payload...) // the page is used again before this is sent
	answer := broker.Outgoing{Subject: reply, Body: r.text[start:len(r.text):len(r.text)]}
	if !asked.NoHeaders {
		answer.Header = r.header(m, nil)
	}
	r.out = append(r.out, answer)
	return true
}

// sayNone answers a request for which there is nothing, or that failed.
func (r *answerer) sayNone(reply []byte, err error, status string) {
	switch {
	case errors.Is(err, engine.ErrTooMany):
		status = "413 Too Many Results"
	case !errors.Is(err, engine.ErrNotFound):
		r.stream.log.Warn("A direct get failed", "error", err)
		status = "500 " + discreet(err).Error()
	}
	r.say(reply, status)
}

// place is where a message stands in an answer of several.
type place struct {
	left uint64 // messages behind it
	last uint64 // sequence of the one before it
}

// header makes the header block of a message in an answer: the stored one, and where the message comes from.
func (r *answerer) header(m *storage.Record, p *place) []byte {
	start := len(r.text)
	w := headerWriter{appendOpen(r.text, m.Header)}
	w.add("Nats-Stream", r.stream.name)
	w.add("Nats-Subject", subject.View(m.Subject))
	w.addNumber("Nats-Sequence", m.Seq)
	w.addTime("Nats-Time-Stamp", time.Unix(0, m.Time))
	if p != nil {
		w.addNumber("Nats-Num-Pending", p.left)
		w.addNumber("Nats-Last-Sequence", p.last)
	}
	r.text = w.end()
	return r.text[start:len(r.text):len(r.text)]
}
