package consumer

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// failurePause is how long consumers without acknowledgements wait after a transform has failed. Their clients retry by
// creating a new consumer, and would otherwise do so in a tight loop.
const failurePause = time.Second

// A message that a rate limit has stopped comes again after limitPause, or after limitPausePerMessage for each pending
// message if that is longer. A consumer thus retries about 1,000 messages a second at most.
const (
	limitPause           = 250 * time.Millisecond
	limitPausePerMessage = time.Millisecond
)

// maxDeniedAside is how many denied messages wait for another reader, unless they are jobs. A consumer with so many has
// no such reader. It passes over the further ones, before the engine counts them towards max_ack_pending.
const maxDeniedAside = 100_000

// takesAcks reports whether the consumer listens on its ack subjects.
func (c *Consumer) takesAcks() bool {
	policy := c.Config().AckPolicy
	return policy == api.AckExplicit || policy == api.AckAll
}

// subscribeWithheld starts receiving the reports for all consumers of the stream that take no acknowledgements.
func (c *Consumer) subscribeWithheld() (err error) {
	s := c.set
	s.withheldOnce.Do(func() {
		for _, prefix := range []string{c.shortAck, c.longAck} {
			reports := strings.TrimSuffix(prefix, c.name+".") + "*.*.*.*.*.*" + withheld.Suffix
			err = errors.Join(err, s.service.SubscribeTagged(tagWithheld, c.env.Account, reports, ""))
		}
	})
	return err
}

// handleWithheld processes a report on a subject that ends with <consumer>.<metadata>.withheld.
func (s *Set) handleWithheld(m *broker.Message) {
	const trailingTokens = 7
	tokens := bytes.Split(m.Subject, []byte{'.'})
	report, isReport := withheld.Parse(m.Header())
	if !isReport || len(tokens) < trailingTokens {
		return
	}
	tokens = tokens[len(tokens)-trailingTokens:]
	metadata, ok := wire.ParseMetadata(bytes.Join(tokens[1:], []byte{'.'}))
	if !ok {
		return
	}
	holdUntil := s.env.Now() + int64(failurePause)
	isRetried := report.Cause == withheld.Failed && report.Detail != withheld.Denied // the client sees a gap
	if isRetried {
		s.holdUntil.Store(holdUntil)
	}
	c, err := s.Get(string(tokens[0]))
	switch {
	case err != nil || c.takesAcks():
	case isRetried: // no refund: a pull request would use up the stream while a transform is down
		c.post(func() { c.demand.HoldUntil(holdUntil) })
	case c.pull != nil:
		c.post(func() { c.pull.Withheld(metadata.ConsumerSeq, report.Size) })
	case c.Config().AckPolicy == api.AckFlowControl:
		ack := acknowledgementOf(&metadata)
		if c.probe(ack, nil).Effective {
			engine.PassOver(c.engine, ack)
		}
	}
}

// settleWithheld applies a report that came as an acknowledgement.
func (c *Consumer) settleWithheld(ack engine.Acknowledgement, report withheld.Report) {
	var effective bool
	isJob := c.set.stream.Config().Retention == api.WorkQueueRetention
	switch {
	case c.keepsForOthers(report, isJob):
		c.setAside(ack, report)
		return
	case report.Cause == withheld.Failed && (report.Detail != withheld.Denied || isJob):
		effective = c.retryFailed(ack, report.Detail)
	default:
		effective = c.probe(ack, nil).Effective
		if effective {
			engine.PassOver(c.engine, ack)
		}
	}
	if effective {
		c.post(func() { c.demand.Withheld(ack.Position, report.Size) })
	}
}

// keepsForOthers reports whether a withheld message waits for another reader of the consumer.
func (c *Consumer) keepsForOthers(report withheld.Report, isJob bool) bool {
	switch {
	case c.Config().AckPolicy != api.AckExplicit:
		return false
	case report.Detail == withheld.Denied:
		return isJob || c.engine.State().Aside < maxDeniedAside
	case report.Cause == withheld.Failed || !isJob:
		return false
	}
	// A rejection that holds for every user makes a dead letter, if the consumer has those.
	return report.Cause == withheld.Dropped || report.Detail == withheld.ForThisUser || c.deadLetters.Load() == nil
}

// retryFailed leaves a message pending that has failed in a transform, and reports whether it was pending. The delivery
// counts only if the message itself may be the cause.
func (c *Consumer) retryFailed(ack engine.Acknowledgement, detail withheld.Detail) (pending bool) {
	switch detail {
	case withheld.Outage:
		ack.Delay = c.Config().AckWait
		pending = engine.Postpone(c.engine, ack)
	case withheld.RateLimit:
		ack.Delay = max(limitPause, time.Duration(c.engine.State().Pending)*limitPausePerMessage)
		pending = engine.Postpone(c.engine, ack)
	default:
		pending = c.probe(ack, nil).Effective
	}
	if pending {
		c.spare(ack.Seq)
	}
	return pending
}

// probe finds out whether an acknowledgement concerns a pending message of this consumer. It restarts the ack wait.
func (c *Consumer) probe(ack engine.Acknowledgement, onDurable func(error)) engine.AckResult {
	ack.Kind = engine.Progress
	return c.engine.Acknowledge(ack, onDurable)
}
