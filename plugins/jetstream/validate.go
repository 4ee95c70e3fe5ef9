package jetstream

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Every new message of a stream passes normalize and validate, whatever its route. They apply the rules that do not
// depend on the stream's contents. The engine applies the others in order of arrival, and calls stream.Admit for the
// limits of the account and the server.

const (
	maxHeaderSize = 65535    // bytes in the header block of a message
	maxRecordSize = 32 << 20 // accounted bytes of a message in a stream with file storage
)

// normalize applies the stream's subject transform, parses the headers into h and strips those that are never stored.
// It rejects a message whose subject would become too long, also when it is republished.
func (s *stream) normalize(c *compiledConfig, m *engine.Message, h *wire.PublishHeaders) {
	err := s.applyMapping(c.inputMapping, m)
	if err == nil {
		err = c.republishMapping.Check(m.Subject)
	}
	if err != nil {
		m.Refusals[engine.OnArrival] = err
	}
	if len(m.Header) > 0 {
		if h.Parse(m.Header); h.HasTransient {
			m.Header = wire.StripTransient(m.Header)
		}
	}
}

// applyMapping renames a message by the stream's subject transform. After an error, the message is unchanged.
func (s *stream) applyMapping(mapping *intake.Mapping, m *engine.Message) error {
	if err := mapping.Check(m.Subject); err != nil {
		return err
	}
	mapped, applies := mapping.Append(nil, m.Subject)
	if !applies {
		return nil
	}
	if s.Delegate().Forges(m.Subject, mapped) {
		return intake.ErrClosedSubject
	}
	s.rename(m, mapped)
	return nil
}

// rename gives a message the subject under which it is stored. If a mask would then miss it, the old subject becomes
// its origin.
func (s *stream) rename(m *engine.Message, to []byte) {
	if s.Delegate().MissedAfterRename(m.Subject, to) != "" {
		m.Header = origin.Add(m.Header, m.Subject)
	}
	m.Subject = to
}

// withLateOrigin gives a message the origin that rename has left out, because the mask is newer than the message.
func (s *stream) withLateOrigin(name, block []byte) []byte {
	c := s.config.Load()
	if c.inputMapping == nil || !s.Broker.MayWithhold() {
		return block
	}
	captures := func(pattern string) bool { return subject.Matches(pattern, name) }
	if slices.ContainsFunc(c.Subjects, captures) && !c.inputMapping.Applies(name) {
		return block // it may have been published on this subject
	}
	published := c.inputMapping.Reverse(name)
	if published == nil || origin.Present(block) || s.Delegate().MissedAfterRename(published, name) == "" {
		return block
	}
	return origin.Add(block, published)
}

// validate records in a normalized message why it is rejected, and what its headers ask of the engine. Each rejection
// goes to the stage at which nats-server raises it, so that a message with several faults gets the same error.
func (s *stream) validate(c *api.StreamConfig, m *engine.Message, h *wire.PublishHeaders, route intake.Route) {
	if route != intake.Published {
		*h = allowedHeaders(c, m.Header, h, route)
	}
	if m.Refusals[engine.OnArrival] == nil {
		m.Refusals[engine.OnArrival] = checkMessage(c, m, h, route)
	}
	// Admit checks this too, but is not called for a message that no consumer has interest in.
	if c.Retention == api.InterestRetention && s.js.storageFull(c.Storage, 0) {
		m.Refusals[engine.AfterDuplicates] = api.ErrInsufficientResources
		s.js.noteStorageFull(c)
	}
	if len(m.Header) > 0 {
		applyHeaders(c, m, h)
		if route == intake.Published && header.HasPrefix(m.ID, mqttcopy.CaptureIDPrefix) {
			intake.RemoveHeader(m, wire.HeaderMsgID)
		}
		if err := s.scheduler.Validate(s.js.ctx, c, m, h); err != nil {
			m.Refusals[engine.AfterSequences] = err
		}
	}
	if c.AllowSchedules {
		m.Supersedes = s.scheduler.EndedBy(m)
	}
	if c.AllowCounter {
		s.counters.Attach(m, h.Increment)
	}
}

// allowedHeaders returns the headers of a copied or scheduled message that take effect. No publisher could correct such
// a message, so a header that the stream does not allow is stored and ignored.
func allowedHeaders(c *api.StreamConfig, block []byte, h *wire.PublishHeaders, route intake.Route) wire.PublishHeaders {
	var allowed wire.PublishHeaders
	if route == intake.Sourced || route == intake.Mirrored { // a mirror remembers the ID, and stores duplicates
		allowed.MsgID = h.MsgID
	}
	if c.AllowCounter {
		allowed.Increment = h.Increment
	}
	if len(h.TTL) > 0 && c.AllowMsgTTL {
		if _, err := wire.ParseTTL(h.TTL); err == nil {
			allowed.TTL = h.TTL
		}
	}
	// A delete marker reports an expiry. It removes nothing from a stream that has no TTLs.
	if len(h.Rollup) > 0 && (c.AllowMsgTTL || !header.Has(block, wire.HeaderMarkerReason)) {
		if _, err := parseRollup(c, h.Rollup); err == nil {
			allowed.Rollup = h.Rollup
		}
	}
	return allowed
}

// checkSizeAndSeal returns the rejections that do not depend on the message's headers.
func checkSizeAndSeal(c *api.StreamConfig, m *engine.Message) error {
	size := len(m.Header) + len(m.Body)
	switch {
	case c.Storage == api.FileStorage && fileOverhead+fileHeaderOverhead+len(m.Subject)+size > maxRecordSize:
		return api.ErrStreamStoreFailed.With(api.LimitMessageSize)
	case c.Sealed:
		return api.ErrStreamSealed
	case c.MaxMsgSize >= 0 && size > int(c.MaxMsgSize):
		return api.ErrStreamMessageExceedsMaximum
	}
	return nil
}

// checkMessage returns the rejections that precede all checks of the stream's contents.
func checkMessage(c *api.StreamConfig, m *engine.Message, h *wire.PublishHeaders, route intake.Route) error {
	if err := checkSizeAndSeal(c, m); err != nil {
		return err
	}
	increments := len(h.Increment) > 0
	published := route == intake.Published // a copied increment has the upstream's total as its body
	switch {
	case !c.AllowBatched && batch.IsFast(m.Reply):
		return api.ErrBatchPublishDisabled
	case len(m.Header) == 0:
		return nil
	case len(m.Header) > maxHeaderSize:
		return api.ErrStreamHeaderExceedsMaximum
	case len(h.BatchID) > 0 && !c.AllowAtomic:
		return api.ErrAtomicPublishDisabled
	case increments && !isInteger(h.Increment):
		return api.ErrMessageIncrInvalid
	case increments && !c.AllowCounter:
		return api.ErrMessageIncrDisabled
	case increments && published && len(m.Body) > 0:
		return api.ErrMessageIncrPayload
	case increments && published && h.Conditional():
		return api.ErrMessageIncrInvalid
	case len(h.ExpectedStream) > 0 && string(h.ExpectedStream) != c.Name:
		return api.ErrStreamNotMatch
	case len(h.TTL) > 0 && !c.AllowMsgTTL:
		if _, err := wire.ParseTTL(h.TTL); err == nil {
			return api.ErrMessageTTLDisabled
		}
	case len(h.ExpectedLastSubject) > 0 && len(h.ExpectedLastSubjectSeq) == 0:
		return api.ErrStreamExpectedLastSeqPerSubjectInvalid
	}
	return nil
}

// isInteger reports whether non-empty text is a decimal number, of any size, with or without a sign.
func isInteger(text []byte) bool {
	if text[0] == '+' || text[0] == '-' {
		text = text[1:]
	}
	return len(text) > 0 && len(bytes.Trim(text, "0123456789")) == 0
}

// applyHeaders translates the message id, expectations, rollup and TTL of a message for the engine.
func applyHeaders(c *api.StreamConfig, m *engine.Message, h *wire.PublishHeaders) {
	m.ID = h.MsgID
	if isMQTTReceipt(c, h.MQTTReceipt) {
		m.Receipt = h.MQTTReceipt
	}
	applyExpectations(&m.Expect, h)
	if len(h.StreamSource) > 0 {
		m.Refusals[engine.AfterSequences] = api.ErrMessageSourceHeaderNotAllowed
	}
	if len(h.Rollup) > 0 {
		var err error
		if m.Rollup, err = parseRollup(c, h.Rollup); err != nil {
			m.Refusals[engine.AfterDuplicates] = err
		}
	}
	if len(h.TTL) > 0 {
		ttl, err := wire.ParseTTL(h.TTL)
		if err != nil {
			m.Refusals[engine.AfterInterest] = err
			return
		}
		if expiresBeforeMarker(c, ttl) {
			ttl = c.MarkerTTL.Truncate(time.Second)
			m.Header = header.AppendReplaced(nil, m.Header, wire.HeaderTTL, strconv.Itoa(int(ttl/time.Second)))
		}
		m.TTL = ttl
	}
}

// expiresBeforeMarker reports whether a TTL must be raised, so that its message outlives a marker that precedes it.
func expiresBeforeMarker(c *api.StreamConfig, ttl time.Duration) bool {
	return ttl < c.MarkerTTL && c.MaxPerSubject != 1
}

// isMQTTReceipt reports whether name is the subject of a receipt in the message stream of MQTT. Other streams ignore
// the header, since it writes to a subject that the publisher's permissions were not checked for.
func isMQTTReceipt(c *api.StreamConfig, name []byte) bool {
	return bytes.HasPrefix(name, []byte("$MQTT.receipt.")) && c.Name == "$MQTT_msgs" && subject.ValidPublish(name)
}

func applyExpectations(e *engine.Expect, h *wire.PublishHeaders) {
	if len(h.ExpectedLastSeq) > 0 {
		e.Which |= engine.ExpectLast
		e.Last = wire.ParseSequence(h.ExpectedLastSeq)
	}
	if len(h.ExpectedLastSubjectSeq) > 0 {
		e.Which |= engine.ExpectLastOfSubject
		e.LastOfSubject, e.Filter = wire.ParseSequence(h.ExpectedLastSubjectSeq), h.ExpectedLastSubject
	}
	if len(h.ExpectedLastMsgID) > 0 {
		e.Which |= engine.ExpectLastID
		e.LastID = h.ExpectedLastMsgID
	}
}

func parseRollup(c *api.StreamConfig, value []byte) (engine.Rollup, error) {
	if !c.AllowRollup || c.DenyPurge {
		return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup not permitted")
	}
	switch strings.ToLower(string(value)) {
	case wire.RollupSubject:
		return engine.RollupOfSubject, nil
	case wire.RollupAll:
		return engine.RollupOfAll, nil
	}
	return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup value invalid: " + strconv.Quote(string(value)))
}

// MaxMessageSize returns the most bytes of header and body that a message of the stream can have.
func (s *stream) MaxMessageSize() int64 {
	if limit := s.Config().MaxMsgSize; limit > 0 {
		return int64(limit)
	}
	return int64(s.Broker.MaxPayload())
}

// CheckSize checks a message that has grown since it was validated.
func (s *stream) CheckSize(headerSize, bodySize int) error {
	switch size, limit := headerSize+bodySize, s.Config().MaxMsgSize; {
	case int64(size) > s.MaxMessageSize() || limit >= 0 && size > int(limit):
		return api.ErrStreamMessageExceedsMaximum
	case headerSize > maxHeaderSize:
		return api.ErrStreamHeaderExceedsMaximum
	}
	return nil
}
