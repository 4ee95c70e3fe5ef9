package jetstream

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Every new message of a stream passes normalize and admit, whatever its route. They apply the rules that do not
// depend on the stream's contents. The engine applies the others in order of arrival, and calls stream.Admit for the
// limits of the account and the server.

const (
	maxHeader = 65535    // bytes of the header block of a message
	maxRecord = 32 << 20 // accounted bytes of a message in a stream of type file
)

// route is the way by which a message enters a stream.
type route uint8

const (
	routePublish  route = iota // from a client: alone or in a batch. Dead letters and republished messages too
	routeSource                // copied from a source
	routeMirror                // copied from the origin of a mirror
	routeSchedule              // produced by a schedule
)

// normalize applies the stream's subject transform, reads the headers into d and strips those that are never stored.
func (f *form) normalize(m *engine.Message, d *directions) {
	if renamed, ok := f.transform.append(nil, m.Subject); ok {
		m.Subject = renamed
	}
	if len(m.Header) > 0 {
		d.read(m.Header)
		if d.status || d.requester {
			m.Header = kept(nil, m.Header)
		}
	}
}

// admit records in a normalized message why it is refused, and what its headers make the engine do.
func (s *stream) admit(c *api.StreamConfig, m *engine.Message, d *directions, by route) {
	if by != routePublish {
		d.restrict(c, m.Header, by)
	}
	if m.Refusals[engine.OnArrival] == nil {
		m.Refusals[engine.OnArrival] = objection(c, m, d)
	}
	// Admit checks this too, but is not called for a message that no consumer has interest in.
	if c.Retention == api.InterestRetention && s.js.full(c.Storage, 0) {
		m.Refusals[engine.AfterDuplicates] = api.ErrInsufficientResources
		s.js.tellFull(c.Storage)
	}
	if len(m.Header) > 0 {
		direct(c, m, d)
		s.schedule(c, m, d)
	}
	if c.AllowCounter {
		s.totals.count(m, d.increment)
		if len(d.batch) == 0 { // an atomic batch reads its counters when it is committed
			s.totals.prepare(s.js.running, m.Subject)
		}
	}
}

// admitAll normalizes and admits a batch that the server itself has made, and appends it. needsIngest selects the
// messages that pass the ingest transforms first.
func (s *stream) admitAll(b *engine.Batch, by route, needsIngest func(*engine.Message) bool) {
	if s.broker.Ingests() {
		b = s.ingestBatch(b, by, needsIngest)
	}
	f := s.form.Load()
	for i := range b.Messages {
		var d directions
		f.normalize(&b.Messages[i], &d)
		s.admit(f.config, &b.Messages[i], &d, by)
	}
	s.flight.enter(b)
	s.engine.Append(b)
}

// restrict keeps only the directions that the stream allows. It is for copied and scheduled messages, which have no
// publisher who could correct them: a header that the stream does not allow is stored, but has no effect.
func (d *directions) restrict(c *api.StreamConfig, header []byte, by route) {
	all := *d
	*d = directions{}
	if by == routeSource {
		d.id = all.id
	}
	if c.AllowCounter {
		d.increment, d.copiedTotal = all.increment, true
	}
	if len(all.ttl) > 0 && c.AllowMsgTTL {
		if _, err := parseTTL(all.ttl); err == nil {
			d.ttl = all.ttl
		}
	}
	if len(all.rollup) > 0 {
		_, err := parseRollup(c, all.rollup)
		// A delete marker reports an expiry. It removes nothing from a stream that has no TTLs.
		if _, marker := headerValue(header, headerMarkerReason); err == nil && (!marker || c.AllowMsgTTL) {
			d.rollup = all.rollup
		}
	}
}

// sizeOrSealObjection returns why the stream refuses a message whatever its headers say.
func sizeOrSealObjection(c *api.StreamConfig, m *engine.Message) error {
	size := len(m.Header) + len(m.Body)
	switch {
	case c.Storage == api.FileStorage && fileOverhead+fileHeaderOverhead+len(m.Subject)+size > maxRecord:
		return api.ErrStreamStoreFailed.With("message too large")
	case c.Sealed:
		return api.ErrStreamSealed
	case c.MaxMsgSize >= 0 && size > int(c.MaxMsgSize):
		return api.ErrStreamMessageExceedsMaximum
	}
	return nil
}

// objection returns why a message is refused whatever the stream holds.
func objection(c *api.StreamConfig, m *engine.Message, d *directions) error {
	if err := sizeOrSealObjection(c, m); err != nil {
		return err
	}
	switch {
	case !c.AllowBatched && bytes.HasSuffix(m.Reply, fastSuffix):
		return api.ErrBatchPublishDisabled
	case len(m.Header) == 0:
		return nil
	case len(m.Header) > maxHeader:
		return api.ErrStreamHeaderExceedsMaximum
	case len(d.batch) > 0 && !c.AllowAtomic:
		return api.ErrAtomicPublishDisabled
	case len(d.increment) > 0 && !isInteger(d.increment):
		return api.ErrMessageIncrInvalid
	case len(d.increment) > 0 && !c.AllowCounter:
		return api.ErrMessageIncrDisabled
	case len(d.increment) > 0 && len(m.Body) > 0 && !d.copiedTotal:
		return api.ErrMessageIncrPayload
	case len(d.increment) > 0 && d.conditional() && !d.copiedTotal:
		return api.ErrMessageIncrInvalid
	case len(d.stream) > 0 && string(d.stream) != c.Name:
		return api.ErrStreamNotMatch
	case len(d.ttl) > 0 && !c.AllowMsgTTL:
		if _, err := parseTTL(d.ttl); err == nil {
			return api.ErrMessageTTLDisabled
		}
	case len(d.subject) > 0 && len(d.lastOfSubject) == 0:
		return api.ErrStreamExpectedLastSeqPerSubjectInvalid
	}
	return nil
}

// isInteger reports whether text is a decimal number, of any size, with or without a sign.
func isInteger(text []byte) bool {
	if text[0] == '+' || text[0] == '-' {
		text = text[1:]
	}
	return len(text) > 0 && len(bytes.Trim(text, "0123456789")) == 0
}

// direct has the engine do what the header of a message asks for.
func direct(c *api.StreamConfig, m *engine.Message, d *directions) {
	m.ID = d.id
	expect(&m.Expect, d)
	if len(d.source) > 0 {
		m.Refusals[engine.AfterSequences] = api.ErrMessageSourceHeaderNotAllowed
	}
	if len(d.rollup) > 0 {
		var err error
		if m.Rollup, err = parseRollup(c, d.rollup); err != nil {
			m.Refusals[engine.AfterDuplicates] = err
		}
	}
	if len(d.ttl) > 0 {
		ttl, err := parseTTL(d.ttl)
		if err != nil {
			m.Refusals[engine.AfterInterest] = err
			return
		}
		if ttl < c.MarkerTTL && c.MaxPerSubject != 1 {
			ttl = c.MarkerTTL.Truncate(time.Second)
			m.Header = withHeader(m.Header, "Nats-TTL", strconv.Itoa(int(ttl/time.Second)))
		}
		m.TTL = ttl
	}
}

// expect tells the engine what the publisher thinks that the stream holds.
func expect(e *engine.Expect, d *directions) {
	if len(d.last) > 0 {
		e.Which |= engine.ExpectLast
		e.Last = parseSequence(d.last)
	}
	if len(d.lastOfSubject) > 0 {
		e.Which |= engine.ExpectLastOfSubject
		e.LastOfSubject = parseSequence(d.lastOfSubject)
		e.Filter = d.subject
	}
	if len(d.lastID) > 0 {
		e.Which |= engine.ExpectLastID
		e.LastID = d.lastID
	}
}

// parseSequence reads a sequence. What is none becomes one that no message has.
func parseSequence(digits []byte) uint64 {
	n, err := strconv.ParseUint(subject.View(digits), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

func parseRollup(c *api.StreamConfig, value []byte) (engine.Rollup, error) {
	if !c.AllowRollup || c.DenyPurge {
		return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup not permitted")
	}
	switch strings.ToLower(string(value)) {
	case "sub":
		return engine.RollupOfSubject, nil
	case "all":
		return engine.RollupOfAll, nil
	}
	return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup value invalid: " + strconv.Quote(string(value)))
}
