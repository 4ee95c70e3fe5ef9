package jetstream

import (
	"cmp"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// How many messages, and bytes of them, are read at a time for one answer.
const (
	seriesMessages = 256
	seriesBytes    = 1 << 20
)

// series is an answer of several messages.
type series struct {
	reply []byte
	plain bool   // without headers
	batch int    // messages that may still come
	bytes int    // likewise
	sent  uint64 // sequence of the last one, 0 if there was none
	left  uint64 // messages behind it
	all   uint64 // messages that there were to begin with
	upTo  uint64 // the last message of the stream that was looked at; 0: it does not matter
}

// getBatch answers with messages that follow each other.
func (r *answerer) getBatch(reply []byte, asked *api.MsgGetRequest) {
	q := lookup(asked)
	q.Select, q.Count = engine.From, true
	r.getSeries(q, &series{
		reply: reply, plain: asked.NoHeaders, batch: asked.Batch, bytes: cmp.Or(asked.MaxBytes, defaultMaxBytes),
	}, "404 Message Not Found")
}

// getLatest answers with the last message of each subject.
func (r *answerer) getLatest(reply []byte, asked *api.MsgGetRequest) {
	q := &engine.Lookup{Select: engine.LatestOfEach, Filters: asked.MultiLast, Seq: asked.Seq, UpTo: asked.UpToSeq, Subjects: mostSubjects}
	if asked.StartTime != nil {
		q.Since = moment(*asked.StartTime)
	}
	if asked.UpToTime != nil {
		q.Before = moment(*asked.UpToTime)
	}
	r.getSeries(q, &series{
		reply: reply, batch: cmp.Or(asked.Batch, mostSubjects), bytes: cmp.Or(asked.MaxBytes, defaultMaxBytes),
	}, "404 No Results")
}

// getSeries reads page by page and answers. none is the status if there is nothing.
func (r *answerer) getSeries(q *engine.Lookup, s *series, none string) {
	for s.batch > 0 && s.bytes > 0 {
		q.Messages, q.Bytes = min(s.batch, seriesMessages), min(s.bytes, seriesBytes)
		found, err := r.stream.engine.Get(r.ctx, q, &r.page)
		if q.Select == engine.LatestOfEach {
			s.upTo = cmp.Or(s.upTo, found.UpTo)
			q.UpTo, q.Before = s.upTo, time.Time{}
		}
		if err != nil {
			if behindAll := found.Subjects > 0 && errors.Is(err, engine.ErrNotFound); s.sent == 0 && !behindAll {
				r.sayNone(s.reply, err, none)
				return
			}
			break // the client has had all pages, or the rest was removed meanwhile
		}
		if s.left = found.Left + uint64(len(r.page.Records)); s.sent == 0 {
			s.all = s.left
		}
		for i := range r.page.Records {
			r.add(s, &r.page.Records[i])
		}
		r.send() // the page is used again
		if s.left == 0 {
			break
		}
		q.Seq, q.Since = s.sent+1, time.Time{}
	}
	r.end(s)
}

// add puts one message into the answer.
func (r *answerer) add(s *series, m *storage.Record) {
	s.left--
	answer := broker.Outgoing{Subject: s.reply, Body: m.Payload}
	if !s.plain {
		answer.Header = r.header(m, &place{left: s.left, last: s.sent})
	}
	r.out = append(r.out, answer)
	s.sent = m.Seq
	s.batch--
	s.bytes -= m.Size()
}

// end says that there are no more messages.
func (r *answerer) end(s *series) {
	start := len(r.text)
	w := headerWriter{append(r.text, headerVersion+" 204 EOB"+crlf...)}
	if s.plain {
		s.left = s.all
	}
	w.addNumber("Nats-Num-Pending", s.left)
	w.addNumber("Nats-Last-Sequence", s.sent)
	if s.upTo != 0 {
		w.addNumber("Nats-UpTo-Sequence", s.upTo)
	}
	r.text = w.end()
	r.out = append(r.out, broker.Outgoing{Subject: s.reply, Header: r.text[start:len(r.text):len(r.text)]})
}
