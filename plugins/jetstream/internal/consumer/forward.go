package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// forwardWindow bounds the messages on their way if max_ack_pending does not, and forwardPage those of one fetch.
	forwardWindow = 8192
	forwardPage   = 512
	// maxHops is how often a message may be forwarded. From so many dead letters on, a forward makes no more of it.
	maxHops = 8

	bucketPrefix = "$KV."
)

var (
	errCycle           = permanentError{errors.New("forwards form a cycle: this consumer has sent the message already")}
	errTooManyHops     = permanentError{fmt.Errorf("the message has been forwarded %d times, the maximum", maxHops)}
	errUnmapped        = permanentError{errors.New("the mapped subject is invalid or too long")}
	errRefiltered      = permanentError{errors.New("an update has removed the filter that maps the subject")}
	errTransformFailed = errors.New("the consumer's transform has failed")
	errUnchecked       = errors.New("an earlier version has stored " + metakey.Forward + ": update the consumer")
)

func forwards(config *api.ConsumerConfig) bool { return config.Metadata[metakey.Forward] != "" }

// forwarder takes the place of a consumer's clients. It acknowledges each message once a stream has stored its copy.
// The consumer's goroutine owns it.
type forwarder struct {
	consumer    *Consumer
	copier      *copier
	destination *forward.Destination
	former      []*forward.Destination // for the pending messages that the filters no longer match, newest first
	invalid     error                  // why it forwards nothing
	hop         string                 // the value of forward.HopField
	idPrefix    string
	resumed     bool // it has taken over the messages that were pending before it
}

// configureForward starts, changes or ends the forwarding of a consumer.
func (c *Consumer) configureForward(config *api.ConsumerConfig) {
	f := c.forwarder.Load()
	if !forwards(config) {
		if f != nil {
			f.copier.reset()
			c.forwarder.Store(nil)
		}
		return
	}
	if f == nil {
		f = &forwarder{consumer: c, idPrefix: forward.IDPrefix + c.fingerprint("")}
		f.copier = newCopier(c, f, &c.set.forwardAcks, forwardWindow)
		f.copier.progress.warning = "Failed to forward messages"
		c.engine.CountEvictions(wantsAll(config, c.set.stream.Config()))
		c.forwarder.Store(f)
	}
	to := config.Metadata[metakey.Forward]
	f.hop = c.fingerprint(to)
	f.destination, f.invalid = forward.Compile(config.Filters(), to)
	f.former = nil
	for _, filter := range c.engine.Settings().FormerFilters {
		if d, err := forward.Compile([]string{filter}, to); err == nil { // a new destination may not fit
			f.former = append(f.former, d)
		}
	}
	// A version without forwards has checked neither the configuration nor the permissions of its author.
	if c.engine.Settings().AckWait != 0 || config.AckPolicy != api.AckExplicit || config.Push() {
		f.invalid = errUnchecked
	}
	f.copier.progress.setObstacle(f.invalid, c.env.Now())
}

// maxFormerFilters is how many filters a forward remembers from before its last change of them.
const maxFormerFilters = 64

// formerFilters returns the filters that an update to next leaves behind, for the messages that are pending, held
// or given up. It runs on the consumer's goroutine, so the consumer takes no more messages meanwhile.
func (c *Consumer) formerFilters(next *api.ConsumerConfig) []string {
	if !forwards(next) {
		return nil
	}
	unacked := c.engine.Unacked(0, 1, func(engine.DeliveryStatus) bool { return true })
	if len(unacked) == 0 && c.engine.State().Held == 0 {
		return nil
	}
	earlier := c.engine.Settings().FormerFilters
	if sameFilters(c.Config(), next) {
		return earlier
	}
	former := slices.Clone(filtersOrAll(c.Config()))
	for _, filter := range earlier[:min(len(earlier), maxFormerFilters)] {
		if !slices.Contains(former, filter) {
			former = append(former, filter)
		}
	}
	return former
}

// mapSubject returns the subject of a message's copy.
func (f *forwarder) mapSubject(name []byte) ([]byte, error) {
	to, valid := f.destination.Map(name)
	for i := 0; to == nil && i < len(f.former); i++ {
		to, valid = f.former[i].Map(name)
	}
	switch {
	case to == nil:
		return nil, errRefiltered
	case !valid:
		return nil, errUnmapped
	}
	return to, nil
}

// activeForwarder returns nil if the consumer serves clients.
func (c *Consumer) activeForwarder() *forwarder {
	if f := c.forwarder.Load(); f != nil && f.invalid == nil {
		return f
	}
	return nil
}

// restart sends all pending messages again. It is for when the engine may have deliveries that the copier lacks.
func (f *forwarder) restart() {
	f.copier.reset()
	f.resumed = false
}

// step forwards one page, and reports whether new messages should wake the consumer.
func (f *forwarder) step(now int64) (starved bool) {
	c, p := f.consumer, f.copier
	c.awaitsBuffer = false
	if c.ctx.Err() != nil {
		return false
	}
	if !f.resumed { // their responses go to an earlier leader or process, and no ack wait brings them back
		f.resumed = true
		c.engine.RedeliverPending()
	}
	p.tick(now)
	hadRoom := p.send(now, func(limit int) { f.read(min(limit, forwardPage), now) })
	if !hadRoom {
		p.progress.begin(now)
		c.engine.Halt()
	} else if len(p.sent) == 0 {
		p.progress.idle()
	}
	if c.selector != nil { // only now, because the copies may point into its results
		c.selector.Forget()
	}
	c.wakeAt(p.dueAt())
	return hadRoom
}

func (f *forwarder) read(limit int, now int64) {
	c, page := f.consumer, &f.consumer.out.Page
	if !c.mayFetch(now) {
		return
	}
	fetched := c.fetch(limit, page, now)
	if !fetched {
		return
	}
	f.copier.progress.setObstacle(nil, now)
	c.stalled = false
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		c.deliveredAt = now
		m := &pendingCopy{seq: d.Seq, position: d.Position, attempts: d.Attempts}
		// Dead letters can form a cycle too, if the forward of each stream refuses those of the other.
		m.staysInStream = countFields(d.Header, headerDeadReason) >= maxHops
		parts, err := f.copies(d)
		f.copier.add(m, parts, err)
	}
	c.endPage(page, now)
}

// fetchFailed reports why the consumer cannot read messages, and tries again later.
func (f *forwarder) fetchFailed(err error, now int64) {
	c := f.consumer
	var cause error
	if errors.Is(err, engine.ErrUnreadable) {
		cause = errors.New(wire.DescribeUnavailable(err))
	} else if c.selector != nil {
		cause = cmp.Or(c.selector.Check(), c.selector.Refusal())
	}
	if cause == nil { // a failed commit leaves deliveries that were never sent
		cause = wire.Redact(err)
		f.restart()
	}
	f.copier.progress.setObstacle(cause, now)
	c.stall(err, now)
}

// copies returns what is published for a message. Transforms can make that several parts.
func (f *forwarder) copies(d *engine.Delivery) ([]transform.Message, error) {
	c := f.consumer
	if err := f.checkHops(d.Header); err != nil {
		return nil, err
	}
	to, err := f.mapSubject(d.Subject)
	if err != nil {
		return nil, err
	}
	var outcome selector.Outcome
	if c.selector != nil {
		outcome, _ = c.selector.Outcome(d.Seq)
	}
	switch {
	case outcome.Failed:
		return nil, errTransformFailed
	case outcome.Rejection != "":
		return nil, permanentError{errors.New(outcome.Rejection)}
	case len(outcome.Parts) == 0:
		outcome.Parts = []transform.Message{{Header: d.Header, Payload: d.Payload}}
	}
	copies := make([]transform.Message, 0, len(outcome.Parts))
	for i, part := range outcome.Parts {
		copied := transform.Message{Subject: to, Header: f.header(d, to, &part, i), Payload: part.Payload}
		if c.Config().HeadersOnly {
			copied.Payload = nil
		}
		admitted, err := f.copier.admitCopy(copied, d.Subject)
		if err != nil {
			return nil, err
		}
		copies = append(copies, admitted...)
	}
	return copies, nil
}

func (f *forwarder) checkHops(block []byte) error {
	for name, value := range header.Fields(block) {
		if string(name) == forward.HopField && string(value) == f.hop {
			return errCycle
		}
	}
	if countFields(block, forward.HopField) >= maxHops {
		return errTooManyHops
	}
	return nil
}

func countFields(block []byte, name string) (n int) {
	for other := range header.Fields(block) {
		if string(other) == name {
			n++
		}
	}
	return n
}

// header returns the header block for part n of a message's copy on the subject to.
func (f *forwarder) header(d *engine.Delivery, to []byte, part *transform.Message, n int) []byte {
	const addedBytes = 160
	// These come from the stored message, so that the consumer's transform hides neither a cycle nor an origin. A
	// delete marker without its reason would look like an empty value.
	isKept := func(name []byte) bool {
		return string(name) == forward.HopField || origin.IsField(name) || string(name) == wire.HeaderMarkerReason
	}
	w := header.New(make([]byte, 0, len(part.Header)+len(d.Subject)+addedBytes))
	w.Copy(part.Header, func(name []byte) bool { return isForOwnStream(name) || isKept(name) })
	w.Copy(d.Header, func(name []byte) bool { return !isKept(name) })
	if header.HasPrefix(d.Subject, bucketPrefix) && header.HasPrefix(to, bucketPrefix) {
		addKeyRemoval(&w, d.Header)
	}
	w.AddBytes(origin.Field, d.Subject)
	w.Add(forward.HopField, f.hop)
	if f.consumer.Config().HeadersOnly {
		w.AddUint(wire.HeaderMsgSize, uint64(len(part.Payload)))
	}
	id := copyID(f.idPrefix, &d.Record)
	if n > 0 {
		id = strconv.AppendInt(append(id, '.'), int64(n), 10)
	}
	w.AddBytes(wire.HeaderMsgID, id)
	return w.End()
}

// addKeyRemoval copies the fields by which a bucket expires or purges a key. A rollup of all is left out, since the
// target may have keys from elsewhere.
func addKeyRemoval(w *header.Writer, block []byte) {
	if ttl := header.Get(block, wire.HeaderTTL); len(ttl) > 0 {
		w.AddBytes(wire.HeaderTTL, ttl)
	}
	if rollup := header.Get(block, wire.HeaderRollup); string(rollup) == "sub" {
		w.AddBytes(wire.HeaderRollup, rollup)
	}
}

func (f *forwarder) stored(m *pendingCopy) {
	c := f.consumer
	result := c.engine.Acknowledge(engine.Acknowledgement{Seq: m.seq}, nil)
	if result.Effective {
		metadata := wire.Metadata{Deliveries: uint64(m.attempts), StreamSeq: m.seq, ConsumerSeq: m.position}
		c.recordAck(wire.Ack, &metadata, result.Given, c.env.Now())
	}
}

// refused counts a delivery. The message becomes a dead letter, or is tried again after the consumer's ack wait.
func (f *forwarder) refused(m *pendingCopy, err error) bool {
	c, config := f.consumer, f.consumer.Config()
	ack := engine.Acknowledgement{Kind: engine.Nak, Seq: m.seq, Position: m.position, Delay: config.AckWait}
	if n := len(config.Backoff); n > 0 {
		ack.Delay = config.Backoff[min(m.attempts, n)-1]
	}
	ack.Delay = max(ack.Delay, retryInterval)
	// After a failed update the engine may have other settings, and discard a message that is terminated.
	mayLeave := c.deadLetters.Load() != nil && c.engine.Settings().DeadLetters && !m.staysInStream
	if !mayLeave && errors.Is(err, errRefiltered) { // no retry can succeed, and it would keep its slot for ever
		c.env.Log.Warn("A message stays in its stream and is not forwarded", "consumer", c.name, "sequence", m.seq,
			"reason", err)
		c.engine.GiveUp(m.seq)
		f.copier.progress.advance(m.seq, c.env.Now())
		return true
	}
	if mayLeave && m.attempts >= config.MaxDeliver {
		ack.Kind = engine.Term
		ack.Reason = err.Error()
		f.copier.progress.advance(m.seq, c.env.Now())
	}
	return c.engine.Acknowledge(ack, nil).Effective
}

// retry takes the deliveries back. Each goes to the front of the engine's queue, so the last one goes first.
func (f *forwarder) retry(messages []*pendingCopy) {
	for _, m := range slices.Backward(messages) {
		f.consumer.engine.Acknowledge(engine.Acknowledgement{
			Kind: engine.Nak, Uncounted: true, Seq: m.seq, Position: m.position, Attempt: m.attempts,
		}, nil)
	}
}
