package jetstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/big"
	"sync"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// Headers of counters.
const (
	headerIncrement      = "Nats-Incr"
	headerCounterSources = "Nats-Counter-Sources"
)

// mostTotals is how many counters of a stream are remembered at least; others are read again.
const mostTotals = 1 << 16

// totals are the counters of a stream. They make the body of each message of the one before it with the same subject, while the
// stream is locked: they have to know that one then, so it is read in advance.
type totals struct {
	stream *stream

	mu    sync.Mutex
	known map[string]total // by subject
	older map[string]total // what was known when that was full: messages on their way may need it
}

// total is a counter as a message has it.
type total struct {
	seq     uint64 // of the message
	value   *big.Int
	sources counterSources
	broken  bool // the message is no counter
	// previous is the total that this one was derived from. It is needed again if the message is refused after all.
	previous *total
}

// at returns the total of a sequence: t or one that t was derived from. It is the zero total if there is none.
func (t total) at(seq uint64) total {
	for is := &t; is != nil; is = is.previous {
		if is.seq == seq {
			return *is
		}
	}
	return total{}
}

// counterSources are what other counters have contributed: the last value by origin and subject there. They are never changed.
type counterSources map[string]map[string]string

// counterBody is the body of a counter.
type counterBody struct {
	Value string `json:"val"`
}

// errCounted: the counter changed between reading it and adding to it.
var errCounted = api.ErrStreamStoreFailed.With("the counter was purged or deleted meanwhile")

// prepare makes the counter of a subject known.
func (t *totals) prepare(ctx context.Context, name []byte) {
	for range 10 { // others may add to it while it is read
		last := t.stream.engine.LastOf(name)
		t.mu.Lock()
		known := last == 0 || t.recallLocked(name).at(last).seq == last
		t.mu.Unlock()
		if known {
			return
		}
		var page storage.Frame
		_, err := t.stream.engine.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{string(name)}}, &page)
		switch {
		case err == nil:
			t.keep(name, readTotal(&page.Records[0]))
		case !errors.Is(err, engine.ErrNotFound):
			t.stream.log.Warn("A counter cannot be read", "subject", string(name), "error", err)
			return
		}
	}
}

// readTotal reads a counter from its last message.
func readTotal(r *storage.Record) total {
	t := total{seq: r.Seq}
	var ok bool
	if t.value, ok = counterValue(r.Payload); !ok {
		t.broken = true
	}
	if sources, found := headerValue(r.Header, headerCounterSources); found && json.Unmarshal(sources, &t.sources) != nil {
		t.broken = true
	}
	return t
}

// counterValue reads the body of a counter.
func counterValue(body []byte) (*big.Int, bool) {
	var b counterBody
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, false
	}
	return new(big.Int).SetString(b.Value, 10)
}

func (t *totals) keep(name []byte, is total) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keepLocked(name, is)
}

// recallLocked returns what is known of a counter, which stays known for a while then.
func (t *totals) recallLocked(name []byte) total {
	is, ok := t.known[string(name)]
	if !ok {
		if is, ok = t.older[string(name)]; ok {
			t.keepLocked(name, is)
		}
	}
	return is
}

func (t *totals) keepLocked(name []byte, is total) {
	if t.known == nil || len(t.known) >= mostTotals {
		t.older, t.known = t.known, make(map[string]total)
	}
	t.known[string(name)] = is
}

// Forget implements engine.Deriver. There is nothing to undo: Derive selects a total by the sequence of the stored
// message, and drops the ones of refused messages.
func (t *totals) Forget([]byte) {}

// Derive implements engine.Deriver: the message gets the sum as its body.
func (t *totals) Derive(m *engine.Message, last, seq uint64) error {
	before := total{value: new(big.Int)}
	if last != 0 {
		t.mu.Lock()
		before = t.recallLocked(m.Subject).at(last)
		t.mu.Unlock()
		switch {
		case before.seq != last:
			return errCounted
		case before.broken:
			return api.ErrMessageCounterBroken
		}
	}
	text, _ := headerValue(m.Header, headerIncrement)
	increment, ok := new(big.Int).SetString(subject.View(text), 10)
	if !ok {
		return api.ErrMessageIncrInvalid
	}
	if before.previous != nil && before.seq <= t.stream.engine.State().Last {
		before.previous = nil // before is committed, so no refusal leads back beyond it
	}
	after, header := total{seq: seq, sources: before.sources, previous: &before}, m.Header
	if source, found := headerValue(header, sourceHeader); found {
		if increment, after.sources, ok = before.sources.contribute(source, m); !ok {
			return api.ErrMessageCounterBroken
		}
		header = withHeader(header, headerIncrement, increment.String())
	}
	after.value = new(big.Int).Add(before.value, increment)
	if len(after.sources) > 0 {
		w := headerWriter{appendOpen(nil, withoutHeader(header, headerCounterSources))}
		w.add(headerCounterSources, string(encoded(after.sources)))
		header = w.end()
	}
	body := encoded(&counterBody{after.value.String()})
	if err := t.stream.fits(len(header), len(body)); err != nil {
		return err
	}
	m.Header, m.Body = header, body
	t.keep(m.Subject, after)
	return nil
}

// contribute tells what a copy of another counter adds, which has that counter's value as its body.
func (s counterSources) contribute(source []byte, m *engine.Message) (*big.Int, counterSources, bool) {
	value, ok := counterValue(m.Body)
	fields := bytes.Fields(source)
	if !ok || len(fields) == 0 {
		return nil, nil, false
	}
	origin, name := string(fields[0]), string(m.Subject)
	const subjectField = 4
	if len(fields) > subjectField {
		name = string(fields[subjectField])
	}
	before, _ := new(big.Int).SetString(s[origin][name], 10)
	if before == nil {
		before = new(big.Int)
	}
	after := make(counterSources, len(s)+1)
	for from, values := range s {
		after[from] = values
	}
	after[origin] = make(map[string]string, len(s[origin])+1)
	for each, was := range s[origin] {
		after[origin][each] = was
	}
	after[origin][name] = value.String()
	return new(big.Int).Sub(value, before), after, true
}

// fits tells whether a message that grew on its way still may be stored.
func (s *stream) fits(header, body int) error {
	c := s.configuration()
	switch {
	case int64(header+body) > s.largestMessage() || c.MaxMsgSize >= 0 && header+body > int(c.MaxMsgSize):
		return api.ErrStreamMessageExceedsMaximum
	case header > maxHeader:
		return api.ErrStreamHeaderExceedsMaximum
	}
	return nil
}

// count has a message of a stream of counters add to its counter.
func (t *totals) count(m *engine.Message, increment []byte) {
	if len(increment) > 0 {
		m.Deriver = t
	} else if m.Refusals[engine.AfterDuplicates] == nil {
		m.Refusals[engine.AfterDuplicates] = api.ErrMessageIncrMissing
	}
}
