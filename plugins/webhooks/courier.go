package webhooks

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// pauseYears stands for "until an operator resumes it", since a pause needs an end.
	pauseYears = 100
	// maxUnchecked is how long a message may wait on a server before the consumer is asked whether it still has it.
	// It outlasts the wait of one that was fetched ahead.
	maxUnchecked = 2 * surplusTime
	// maxCheckTime is how long a message waits for the answer. It outlasts an election. After that the message is
	// posted, because it may be in its last delivery.
	maxCheckTime = time.Minute
	// failureLogInterval is the least time between two log lines about failed deliveries.
	failureLogInterval = time.Minute
)

// The bodies of acknowledgements.
const (
	ack = "+ACK"
	nak = "-NAK"
	// giveBack does not count as a delivery.
	giveBack = "-NAK uncounted"
)

// delivery is one delivery of a message by the consumer. A transform may have split it.
type delivery struct {
	stored *nats.MsgMetadata
	parts  []*nats.Msg
	reply  string // of the last part, which stands for all
	size   int    // of all parts, in bytes

	receivedAt   time.Time
	fetchedAhead bool

	// These belong to the worker while the delivery has a slot, and otherwise to the puller.
	// knownAt is when the consumer was last known to have the message, or when the part before next was accepted.
	knownAt time.Time
	next    int           // the first part that is not accepted yet
	trial   trial         // of that part
	answer  string        // the body of the acknowledgement; empty while it is undecided
	took    time.Duration // in its latest slot
}

// courier posts the deliveries of one connection, and decides their acknowledgements. It is safe for concurrent use.
type courier struct {
	*endpoint
	js jetstream.JetStream
	// ctx ends when the endpoint drains or the connection closes. That ends waits, but not open requests.
	ctx      context.Context
	acker    *acker
	loggedAt atomic.Int64 // the Unix time of the latest log line about a failed delivery
}

// deliver posts d, and sends it to finished. If it then has an answer, the acker has room for that.
func (c *courier) deliver(d *delivery, finished chan<- *delivery) {
	start := time.Now()
	d.answer = c.postParts(d)
	d.took = time.Since(start)
	if d.answer != "" {
		c.acker.reserve()
	}
	finished <- d
}

// postParts returns the body of the acknowledgement, or "" if the delivery has to wait for another turn.
func (c *courier) postParts(d *delivery) string {
	for {
		e := event{Msg: d.parts[d.next], id: eventID(c.source, d.stored, d.next), sequence: d.stored.Sequence.Stream}
		r, sent := c.post(e, d)
		switch {
		case !sent:
			return giveBack // which loses nothing if the consumer still has it
		case r.outcome == refused, r.outcome == failed:
			return c.answerFailure(d.stored, r)
		case r.outcome.isUndecided():
			return ""
		}
		d.next++
		d.knownAt = time.Now()
		d.trial = trial{}
		if d.next == len(d.parts) {
			return ack
		}
		if c.breaker.admission().isOpen() {
			return ""
		}
	}
}

// isWithdrawn reports whether a message is known to have left its consumer or its stream.
func (c *courier) isWithdrawn(stored *nats.MsgMetadata) bool {
	info, err := c.awaitInfo()
	if err != nil {
		return isMissing(err)
	}
	if info.NumAckPending == 0 || info.AckFloor.Stream >= stored.Sequence.Stream {
		return true
	}
	// An earlier message that waits for its retry holds the ack floor back.
	ctx, cancel := context.WithTimeout(c.ctx, retryInterval)
	defer cancel()
	stream, err := c.js.Stream(ctx, c.stream)
	if err != nil {
		return false
	}
	m, err := stream.GetMsg(ctx, stored.Sequence.Stream)
	if err != nil {
		return errors.Is(err, jetstream.ErrMsgNotFound)
	}
	return !m.Time.Equal(stored.Timestamp) // the stream was created again
}

// awaitInfo reads the consumer's info, and repeats that for up to maxCheckTime while JetStream is unavailable.
func (c *courier) awaitInfo() (*consumerInfo, error) {
	for start := time.Now(); ; {
		ctx, cancel := context.WithTimeout(c.ctx, apiTimeout)
		info, err := c.watcher.requestInfo(ctx, c.js.Conn())
		cancel()
		isAnswer := err == nil || isMissing(err) || errors.Is(err, jetstream.ErrNotPullConsumer)
		if isAnswer || time.Since(start) >= maxCheckTime || !sleep(c.ctx, retryInterval) {
			return info, err
		}
	}
}

// post sends a request, and repeats it after the pause that a 410 causes. It reports false if the courier ends first,
// or if the message is withdrawn.
func (c *courier) post(e event, d *delivery) (r result, sent bool) {
	for c.ctx.Err() == nil {
		for c.watcher.current().paused {
			if !sleep(c.ctx, retryInterval) {
				return r, false
			}
		}
		if time.Since(d.knownAt) > maxUnchecked {
			if c.isWithdrawn(d.stored) || c.ctx.Err() != nil {
				return r, false
			}
			d.knownAt = time.Now()
		}
		r = c.breaker.call(e, &d.trial, func() result { return c.target.Load().post(c.requests, e) })
		c.counts.noteRequest(r)
		if r.outcome != gone {
			return r, true
		}
		c.pauseConsumer()
		sleep(c.ctx, infoRetryInterval)
	}
	return r, false
}

// pauseConsumer stops the endpoint on all servers. If that fails, the next 410 causes another attempt.
func (c *courier) pauseConsumer() {
	ctx, cancel := context.WithTimeout(c.requests, apiTimeout)
	defer cancel()
	if _, err := c.js.PauseConsumer(ctx, c.stream, c.consumer, time.Now().AddDate(pauseYears, 0, 0)); err != nil {
		c.log.Warn("The receiver of a webhook is gone, but its consumer cannot be paused", "error", err)
		return
	}
	c.log.Warn("The receiver of a webhook is gone, so its consumer is paused until you resume it")
	c.watcher.refresh(ctx, c.js)
	c.watcher.stale.raise() // it then looks more often
}

// answerFailure returns the acknowledgement for a failed delivery.
func (c *courier) answerFailure(stored *nats.MsgMetadata, r result) string {
	isLast := func(s consumerState) bool {
		return s.problem == nil && s.config.MaxDeliver > 0 && stored.NumDelivered >= uint64(s.config.MaxDeliver)
	}
	consumer := c.watcher.current()
	if isLast(consumer) {
		consumer = c.watcher.refresh(c.requests, c.js) // the limit may have been raised
	}
	if !isLast(consumer) {
		c.logFailure(stored, r)
		delay := max(c.target.Load().retryDelay(stored.NumDelivered), r.retryAfter)
		if c.breaker.admission().isSlow() && consumer.backlog > uint64(consumer.unacked) {
			// The consumer delivers retries first. They must leave a third of the requests to the later messages.
			delay = max(delay, time.Duration(consumer.unacked)*slowInterval*3/2)
		}
		return fmt.Sprintf(`%s {"delay":%d}`, nak, delay)
	}
	c.counts.noteExhausted()
	c.log.Warn("A webhook gives a message up", "sequence", stored.Sequence.Stream, "error", r.reason)
	if lacksDeadLetter(consumer.config) {
		return nak // a termination would delete it from a work queue
	}
	return "+TERM " + r.reason
}

func (c *courier) logFailure(stored *nats.MsgMetadata, r result) {
	previous := c.loggedAt.Load()
	if time.Since(time.Unix(previous, 0)) < failureLogInterval {
		return
	}
	isFirst := c.loggedAt.CompareAndSwap(previous, time.Now().Unix())
	if isFirst {
		c.log.Warn("A delivery of a webhook has failed", "sequence", stored.Sequence.Stream, "error", r.reason)
	}
}
