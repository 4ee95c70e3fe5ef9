package jetstream

import (
	"encoding/json"
	"errors"
	"strconv"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// settled is what answers to publishers are made in. The stream's goroutine in the engine has it.
type settled struct {
	prefix string // of an acknowledgement, up to the sequence
	out    []broker.Outgoing
	text   []byte // bodies and headers; what was written before it had to grow stays where it is
}

// ackPrefix begins the acknowledgements of a stream.
func ackPrefix(name, domain string) string {
	text := `{"stream":` + quoted(name)
	if domain != "" {
		text += `,"domain":` + quoted(domain)
	}
	return text + `,"seq":`
}

// quoted is a text as JSON has it.
func quoted(text string) string {
	quoted, _ := json.Marshal(text) // a string always can be
	return string(quoted)
}

// Settled implements engine.Front: it tells publishers what became of their messages.
func (s *stream) Settled(all []*engine.Batch) {
	s.recount() // whoever hears of it may count on it
	w := &s.settled
	f := s.form.Load()
	for _, b := range all {
		for i := range b.Messages {
			m := &b.Messages[i]
			if f.republish != nil && m.Outcome.Time != 0 {
				w.republish(s.name, f, m)
			}
			if m.Deriver != nil && errors.Is(m.Outcome.Err, engine.ErrStopped) {
				m.Deriver.Forget(m.Subject) // the stream goes on behind an earlier message
			}
			if f.config.AllowSchedules && m.Outcome.Time != 0 {
				s.schedules.settled(m)
			}
			switch tag := m.Tag.(type) {
			case *fastBatch:
				s.fast.settle(tag, m, &w.out)
				continue
			case *atomicBatch:
				if len(m.Reply) > 0 {
					w.out = append(w.out, tag.settled(s, m))
				}
				continue
			case *scheduled:
				s.schedules.published(tag, m.Outcome.Err)
			case *origin:
				tag.settled(m)
			}
			if len(m.Reply) > 0 {
				w.answer(s.name, m)
			}
		}
	}
	if len(w.out) > 0 {
		s.send(w.out)
	}
	clear(w.out)
	w.out, w.text = w.out[:0], w.text[:0]
	if cap(w.text) > mostText {
		w.text = nil
	}
	s.flight.leave(len(all))
	for _, b := range all {
		b.Reset()
		batches.Put(b)
	}
}

// mostText is how much memory for answers a stream keeps.
const mostText = 64 << 10

// answer tells a publisher.
func (w *settled) answer(name string, m *engine.Message) {
	start := len(w.text)
	if m.Outcome.Err == errDealt { // staged for an atomic batch
		w.out = append(w.out, broker.Outgoing{Subject: m.Reply})
		return
	}
	if m.Outcome.Err != nil {
		w.text = appendFailure(w.text, name, refusalOf(m.Outcome.Err))
	} else {
		w.text = append(w.text, w.prefix...)
		w.text = strconv.AppendUint(w.text, m.Outcome.Seq, 10)
		if m.Outcome.Duplicate {
			w.text = append(w.text, `,"duplicate":true`...)
		} else if m.Deriver != nil {
			w.text = append(append(w.text, ','), m.Body[1:len(m.Body)-1]...) // "val":"..."
		}
		w.text = append(w.text, '}')
	}
	w.out = append(w.out, broker.Outgoing{Subject: m.Reply, Body: w.text[start:len(w.text):len(w.text)]})
}

// failure is the answer to a message that was not stored.
func (s *stream) failure(reply []byte, err error) broker.Outgoing {
	return broker.Outgoing{Subject: reply, Body: appendFailure(nil, s.name, refusalOf(err))}
}

// appendFailure writes the answer to a message that was not stored.
func appendFailure(dst []byte, name string, err *api.Error) []byte {
	text, _ := json.Marshal(err) // plain values only
	dst = append(dst, `{"error":`...)
	dst = append(dst, text...)
	dst = append(dst, `,"stream":`...)
	dst = append(dst, quoted(name)...)
	return append(dst, `,"seq":0}`...)
}
