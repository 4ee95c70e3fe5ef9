//go:build integration

package twins

import (
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/histories"
)

// ledger follows each acknowledged message to every reader that should get it. It finds what is wrong on both twins
// alike. Where it cannot tell that a reader should get a message, only the twins are compared.
type ledger struct {
	streams map[string]*api.StreamConfig
	readers map[string]*reader
	// optional has the messages of which the twins' readers may rightly have got different numbers.
	optional map[receipt]bool

	removesFrom string // the stream from which the current step may remove any message
	before      view   // that step
}

type receipt struct{ reader, id string }

type readerKind int

const (
	ownStream   readerKind = iota // the origin itself, while it has limits retention
	streamCopy                    // a mirror or a source
	republisher                   // a subscriber to the republished messages
	pullReader
	pushReader
	forwardReader
	deadLetterReader
)

// reader is something that gets the messages of an origin.
type reader struct {
	kind     readerKind
	name     string
	origin   string
	target   string              // the stream that stores what it gets, if there is one
	filters  []string            // none: all subjects
	startSeq uint64              // of the first message that it may want
	config   *api.ConsumerConfig // nil unless it is a consumer

	pastFilters        []string // a consumer may still have deliveries from those
	paused, subscribed bool
	owed               map[string]entry    // by ID
	finished           map[string]bool     // by ID
	pending            map[string]answered // what a pull consumer has delivered, by ID
}

// entry is a stored message.
type entry struct {
	seq             uint64
	subject, colour string
}

func newLedger() *ledger {
	return &ledger{
		streams: make(map[string]*api.StreamConfig), readers: make(map[string]*reader),
		optional: make(map[receipt]bool),
	}
}

func republishReader(origin string) string { return "republish of " + origin }

func sourceReader(origin string) string { return "source of " + origin }

func deadLetterReaderOf(consumer string) string { return "dead letters of " + consumer }

func readerOfCopy(stream, copySubject string) string {
	switch tokens := strings.Split(copySubject, "."); stream {
	case histories.Sourced:
		return sourceReader(tokens[0])
	case histories.Dead:
		return deadLetterReaderOf(tokens[1])
	default:
		return tokens[1]
	}
}

func matchesAny(filters []string, name string) bool {
	return len(filters) == 0 || slices.ContainsFunc(filters, func(f string) bool { return subject.Matches(f, name) })
}

func (r *reader) wants(e entry) bool {
	isPassedOver := r.config != nil && r.config.Metadata[metakey.Filter] != "" && e.colour != "red"
	return r.kind != deadLetterReader && e.seq >= r.startSeq && matchesAny(r.filters, e.subject) && !isPassedOver
}

func (r *reader) setFilters(filters []string) {
	r.filters = filters
	maps.DeleteFunc(r.owed, func(_ string, e entry) bool { return !r.wants(e) })
}

// oweStored is for a new reader that begins with the stored messages.
func (r *reader) oweStored(origin *streamView) {
	for _, m := range origin.messages {
		if e := (entry{m.seq, m.subject, m.header.Get(histories.ColourHeader)}); m.id() != "" && r.wants(e) {
			r.owed[m.id()] = e
		}
	}
}

// keep adds a reader if it is missing, or removes it.
func (l *ledger) keep(exists bool, r reader) {
	if !exists {
		delete(l.readers, r.name)
	} else if l.readers[r.name] == nil {
		r.owed = make(map[string]entry)
		r.finished = make(map[string]bool)
		r.pending = make(map[string]answered)
		l.readers[r.name] = &r
	}
}

// record applies a step, with its responses and the view before it.
func (l *ledger) record(step histories.Step, seen responses, before view) {
	l.removesFrom = ""
	l.before = before
	if step.Traffic != nil {
		l.recordAcks(step.Traffic.Stream, seen.acks) // first, since a new filter may not match them
	}
	switch a := step.Action.(type) {
	case histories.CreateStream:
		l.configureStream(a.Config, before)
	case histories.EditStream:
		l.configureStream(a.Configs[len(a.Configs)-1], before)
		if step.Traffic != nil {
			l.allowRemovedCopies(step.Traffic, before)
		}
	case histories.DeleteStream:
		delete(l.streams, a.Stream)
		maps.DeleteFunc(l.readers, func(_ string, r *reader) bool { return r.origin == a.Stream })
	case histories.Purge:
		l.removesFrom = a.Stream
	case histories.DeleteMessage:
		l.removesFrom = a.Stream
	case histories.Publish:
		l.recordAcks(a.Stream, seen.acks)
	default:
		l.recordConsumer(step.Action, seen.answers, before)
	}
	if step.Disturbance != nil {
		l.forgiveRepublished(step.Traffic)
		if p, ok := step.Action.(histories.Publish); ok {
			l.forgiveRepublished(&p)
		}
	}
}

// forgiveRepublished is for messages that are published during a disturbance, which may end the stream's server or the
// subscriber's connection. A republished message comes at most once. p may be nil.
func (l *ledger) forgiveRepublished(p *histories.Publish) {
	if p == nil {
		return
	}
	name := republishReader(p.Stream)
	for _, m := range p.Messages {
		l.optional[receipt{name, idOf(m)}] = true
		if r := l.readers[name]; r != nil { // an interest stream has none, but the twins are still compared
			delete(r.owed, idOf(m))
		}
	}
}

// allowRemovedCopies is for a source that is edited under traffic. It begins again at the start of its upstream, whose
// limits may remove a message that the source has, or has not yet, reached.
func (l *ledger) allowRemovedCopies(traffic *histories.Publish, before view) {
	if l.streams[traffic.Stream].Retention != api.LimitsRetention || !l.hasLimits(traffic.Stream) {
		return
	}
	reader := sourceReader(traffic.Stream)
	for _, m := range traffic.Messages {
		l.optional[receipt{reader, idOf(m)}] = true
	}
	for _, m := range before.streams[traffic.Stream].messages {
		l.optional[receipt{reader, m.id()}] = true
	}
}

func (l *ledger) hasLimits(stream string) bool {
	c := l.streams[stream]
	return c.MaxMsgs > 0 || c.MaxBytes > 0 || c.MaxPerSubject > 0
}

func (l *ledger) recordAcks(origin string, acks []publishAck) {
	transform := l.streams[origin].SubjectTransform
	for _, a := range acks {
		if !a.isStored() {
			continue
		}
		m := a.message
		if m.Header["Nats-Rollup"]+m.Header["Nats-Schedule"]+m.Header["Nats-Scheduler"] != "" ||
			m.Header["Nats-TTL"] == histories.ShortTTL {
			l.removesFrom = origin
		}
		e := entry{a.Seq, m.Subject, m.Header[histories.ColourHeader]}
		if transform != nil && subject.Matches(transform.Source, e.subject) {
			e.subject = strings.TrimSuffix(transform.Destination, ">") + e.subject[len(transform.Source)-1:]
		}
		for _, r := range l.readers {
			if r.origin == origin && r.wants(e) {
				r.owed[idOf(m)] = e
			}
		}
	}
}

func (l *ledger) configureStream(c *api.StreamConfig, before view) {
	l.streams[c.Name] = c
	switch {
	case isOrigin(c.Name):
		l.keep(c.Retention == api.LimitsRetention, reader{kind: ownStream, name: c.Name, origin: c.Name})
		republishesAll := c.Republish != nil && c.Retention != api.InterestRetention // not what it does not store
		l.keep(republishesAll, reader{kind: republisher, name: republishReader(c.Name), origin: c.Name})
	case c.Mirror != nil:
		l.configureCopy(c.Name, c.Name, c.Mirror, before)
	case c.Name == histories.Sourced:
		maps.DeleteFunc(l.readers, func(_ string, r *reader) bool {
			isKept := slices.ContainsFunc(c.Sources, func(s *api.StreamSource) bool { return s.Name == r.origin })
			return r.target == c.Name && !isKept
		})
		for _, s := range c.Sources {
			l.configureCopy(sourceReader(s.Name), c.Name, s, before)
		}
	}
}

func (l *ledger) configureCopy(name, target string, s *api.StreamSource, before view) {
	var filters []string
	if s.FilterSubject != "" {
		filters = append(filters, s.FilterSubject)
	}
	for _, transform := range s.Transforms {
		filters = append(filters, transform.Source)
	}
	isNew := l.readers[name] == nil
	l.keep(true, reader{kind: streamCopy, name: name, origin: s.Name, target: target, startSeq: s.StartSeq})
	l.readers[name].setFilters(filters)
	if isNew && len(before.received[name]) == 0 { // otherwise it may resume behind some stored messages
		l.readers[name].oweStored(before.streams[s.Name])
	}
}

func (l *ledger) recordConsumer(action any, answers []answered, before view) {
	switch a := action.(type) {
	case histories.CreateConsumer:
		l.configureConsumer(a.ConsumerName, a.Config)
		switch a.Config.DeliverPolicy {
		case api.DeliverAll, api.DeliverByStartSequence, api.DeliverByStartTime:
			l.readers[a.Consumer].oweStored(before.streams[a.Stream])
		}
	case histories.EditConsumer:
		l.configureConsumer(a.ConsumerName, a.Configs[len(a.Configs)-1])
	case histories.DeleteConsumer:
		delete(l.readers, a.Consumer)
		delete(l.readers, deadLetterReaderOf(a.Consumer))
	case histories.ResetConsumer:
		l.reset(l.readers[a.Consumer], before.streams[a.Stream])
	case histories.PauseConsumer:
		l.readers[a.Consumer].paused = a.Paused
	case histories.Subscribe:
		l.readers[a.Consumer].subscribed = a.Subscribed
	case histories.Fetch:
		l.recordAnswers(l.readers[a.Consumer], answers)
	case histories.AnswerHeld:
		l.recordAnswers(l.readers[a.Consumer], answers)
	case histories.Drain:
		l.recordAnswers(l.readers[a.Consumer], answers)
	}
}

func (l *ledger) configureConsumer(name histories.ConsumerName, c *api.ConsumerConfig) {
	added := reader{kind: pullReader, name: name.Consumer, origin: name.Stream, startSeq: c.StartSequence}
	if c.Push() {
		added.kind = pushReader
	} else if c.Metadata[metakey.Forward] != "" {
		added.kind = forwardReader
		added.target = histories.Forwarded
	}
	l.keep(true, added)
	l.keep(c.Metadata[metakey.DeadLetter] != "", reader{
		kind: deadLetterReader, name: deadLetterReaderOf(name.Consumer), origin: name.Stream, target: histories.Dead,
	})
	r := l.readers[name.Consumer]
	r.config = c
	r.setFilters(c.Filters())
	r.pastFilters = append(r.pastFilters, c.Filters()...)
	if len(c.Filters()) == 0 {
		r.pastFilters = append(r.pastFilters, ">")
	}
	for _, a := range r.pending {
		l.checkExhausted(r, a)
	}
}

// reset makes a consumer deliver the messages above its ack floor again, also those that wait to be dead letters.
func (l *ledger) reset(r *reader, origin *streamView) {
	clear(r.pending)
	clear(r.finished)
	if dead := l.readers[deadLetterReaderOf(r.name)]; dead != nil {
		for id, e := range dead.owed {
			if e.seq > origin.consumers[r.name].AckFloor.Stream {
				delete(dead.owed, id)
				r.owed[id] = e
			}
		}
		r.setFilters(r.filters)
	}
	if r.config.DeliverPolicy == api.DeliverLastPerSubject { // it selects anew
		maps.DeleteFunc(r.owed, func(_ string, e entry) bool {
			return origin.last(func(m *storedMessage) bool { return m.subject == e.subject }).seq != e.seq
		})
	}
}

func (l *ledger) recordAnswers(r *reader, answers []answered) {
	for _, a := range answers {
		r.pending[a.id()] = a
		if a.answer == histories.Nak || a.answer == histories.InProgress {
			l.checkExhausted(r, a)
			continue
		}
		if a.answer == histories.Term {
			l.oweDeadLetter(r, a)
		}
		for id, other := range r.pending {
			if other.seq == a.seq || other.seq < a.seq && r.config.AckPolicy == api.AckAll {
				r.finished[id] = id == a.id() || a.answer == histories.Ack
				delete(r.pending, id)
				delete(r.owed, id)
			}
		}
	}
}

// checkExhausted ends the debt of a message that has had its last delivery.
func (l *ledger) checkExhausted(r *reader, a answered) {
	if r.config.MaxDeliver <= 0 || a.attempts < r.config.MaxDeliver {
		return
	}
	if a.answer == histories.Nak {
		l.oweDeadLetter(r, a)
		delete(r.pending, a.id())
		delete(r.owed, a.id())
	}
}

func (l *ledger) oweDeadLetter(r *reader, a answered) {
	e, isOwed := r.owed[a.id()]
	if dead := l.readers[deadLetterReaderOf(r.name)]; dead != nil && isOwed {
		dead.owed[a.id()] = e
	}
}
