package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// createTimeout is how long the upstream may take to create a consumer.
	createTimeout = 10 * time.Second
	// removeTimeout is how long removing a worker waits for the response to an outstanding create request.
	removeTimeout = time.Second
)

// The tag of a subscription is the session's number shifted left by tagBits, plus one of these kinds.
const (
	tagDelivery uint32 = iota
	tagResponse

	tagBits = 1
)

// session is one use of a consumer on the upstream, from the request that creates it to the first failure.
type session struct {
	number    uint32 // identifies late messages of earlier sessions
	deliver   string // the consumer's deliver subject
	reply     string // reply subject of the API request
	responses chan response
	failed    chan error  // receives the first failure
	ended     atomic.Bool // nothing more is accepted or confirmed

	from   position // after which it starts
	byTime bool     // it asks for the messages after the time of from, whatever their sequences

	// Set before the deliver subject is subscribed to.
	consumer string // its name
	identity string // of the upstream, which changes if that is recreated; empty if it sends none
	created  int64  // when the upstream got that identity, in Unix ns; 0 if it does not say

	chain    engine.Chain // keeps the engine from storing a message after a rejected one
	rejected bool         // owned by the goroutine that commits

	// The upstream's count of missed messages. Guarded by missedCount.mu.
	missed struct {
		reported bool
		messages uint64
	}

	// The last delivery. Owned by the service goroutine.
	consumerSeq, streamSeq uint64
	reached                position // from, advanced by the accepted deliveries

	stall flowStall // owned by the service goroutine
}

// response is a response of the upstream's API.
type response struct{ header, body []byte }

func (s *session) tag(kind uint32) uint32 { return s.number<<tagBits | kind }

// missedUpTo returns how many deliveries, up to and including consumerSeq, the session has not accepted.
func (s *session) missedUpTo(consumerSeq uint64) uint64 {
	return consumerSeq - min(consumerSeq, s.consumerSeq)
}

// fail ends the session and wakes the run goroutine.
func (s *session) fail(err error) {
	s.ended.Store(true)
	select {
	case s.failed <- err:
	default:
	}
}

func (w *worker) newSession(from position, byTime bool) *session {
	s := &session{
		number: 1, reply: wire.InboxPrefix + wire.RandomName(), from: from, reached: from, byTime: byTime,
		responses: make(chan response, 1), failed: make(chan error, 1),
	}
	if previous := w.session.Load(); previous != nil {
		s.number = previous.number + 1
	}
	prefix := "$JS"
	if e := w.upstream.External; e != nil && e.DeliverPrefix != "" {
		prefix = e.DeliverPrefix
	}
	switch {
	case !w.ownsConsumer():
		s.deliver = w.upstream.Consumer.DeliverSubject
	case w.isMirror:
		s.deliver = prefix + ".M." + wire.RandomName()
	default:
		s.deliver = prefix + ".S." + wire.RandomName()
	}
	return s
}

// openSession makes the upstream deliver the messages after s.from. A push consumer sends nothing until it has a
// subscriber, so the session is complete when the first message arrives.
func (w *worker) openSession(ctx context.Context, s *session) error {
	w.session.Store(s)
	if err := w.service.SubscribeTagged(s.tag(tagResponse), w.env.Account, s.reply, ""); err != nil {
		return err
	}
	info, err := w.requestConsumer(ctx, s)
	searchFailed := s.byTime && errors.Is(err, api.ErrConsumerCreate) // as it does at unavailable messages
	switch {
	case searchFailed && w.conflict.Load() == nil:
		return errTimeNotFound
	case err != nil:
		return err
	case s.byTime && info.Delivered.Stream > s.from.seq && !w.durable.Load():
		return errStartsLate
	}
	w.missed.opened(s, info.Delivered.Stream)
	if w.isMirror && !w.stream.Config().Sealed { // no message up to the consumer's start will arrive
		if err := w.skipTo(ctx, s.from, info.Delivered.Stream); err != nil {
			return err
		}
	}
	w.activity.movedAt.Store(w.env.Now())
	w.lag.Store(info.NumPending)
	if info.NumPending == 0 { // a rejected message has left the upstream
		w.rejection.Store(nil)
	}
	w.activeAt.Store(w.env.Now())
	return w.service.SubscribeTagged(s.tag(tagDelivery), w.env.Account, s.deliver, "")
}

// closeSession unsubscribes and deletes an ephemeral consumer, which would otherwise linger until it is inactive.
// reason is why the session has ended.
func (w *worker) closeSession(s *session, reason error) {
	s.ended.Store(true)
	w.service.Unsubscribe(w.env.Account, s.deliver, "")
	w.service.Unsubscribe(w.env.Account, s.reply, "")
	w.deleteLingering()
	if s.consumer != "" && w.ownsConsumer() && !w.durable.Load() {
		w.lingering = s.consumer
	}
	// While the stream rejects a message, the consumer stays until the next session has one. If the upstream changes to
	// interest retention meanwhile, that is how it knows of a stream in another account or domain.
	if reason != errRejected {
		w.deleteLingering()
	}
}

func (w *worker) deleteLingering() {
	if w.lingering != "" {
		w.deleteConsumer(w.lingering)
		w.lingering = ""
	}
}

// requestConsumer creates or resets the consumer, and records its name and the upstream's identity in the session.
func (w *worker) requestConsumer(ctx context.Context, s *session) (*api.ConsumerInfo, error) {
	endpoint, body := w.consumerRequest(s)
	wasDurable := w.durable.Swap(w.ownsConsumer()) // assume that the request creates one, until the response is in
	request := broker.Outgoing{
		Subject: w.apiSubject(endpoint), Reply: []byte(s.reply), Body: body,
		Header: w.withOwner(w.missed.ask(s, w.progress.identityHeader())),
	}
	if !w.send(request) {
		w.durable.Store(wasDurable)
		return nil, w.unreachable()
	}
	r, err := w.awaitOutcome(ctx, s, createTimeout)
	if err != nil {
		return nil, err
	}
	if status, _ := header.Status(r.header); bytes.HasPrefix(status, []byte("503")) {
		return nil, w.unreachable()
	}
	var result api.ConsumerResponse
	switch err := json.Unmarshal(r.body, &result); {
	case err != nil:
		return nil, api.ErrInvalidJSON.With("the upstream's response: " + err.Error())
	case result.Error != nil:
		w.durable.Store(wasDurable)
		if errors.Is(result.Error, api.ErrConsumerStreamIdentityMismatch) {
			return nil, cmp.Or(w.startOver(ctx), error(result.Error))
		}
		return nil, result.Error
	case result.ConsumerInfo == nil, result.ConsumerInfo.Config == nil:
		return nil, w.setupError("the upstream's response describes no consumer")
	}
	if err := w.checkAckPolicy(result.ConsumerInfo.Config); err != nil {
		return nil, err
	}
	w.missed.update(s, r.header)
	s.consumer = result.ConsumerInfo.Name
	w.hasConsumer.Store(true)
	w.durable.Store(w.ownsConsumer() && result.ConsumerInfo.Config.Durable != "")
	if identity, ok := header.Lookup(r.header, wire.HeaderStreamIdentity); ok {
		s.identity = string(identity)
		w.progress.setIdentity(s.identity)
	}
	s.created, _ = strconv.ParseInt(string(header.Get(r.header, wire.HeaderStreamCreated)), 10, 64)
	return result.ConsumerInfo, nil
}

// awaitOutcome is awaitResponse, but goes on waiting for a moment if the worker is removed. The next request about the
// consumer must not overtake this one.
func (w *worker) awaitOutcome(ctx context.Context, s *session, timeout time.Duration) (response, error) {
	r, err := w.awaitResponse(ctx, s, timeout)
	if err != nil && context.Cause(ctx) == errRemoved {
		return w.awaitResponse(context.WithoutCancel(ctx), s, removeTimeout)
	}
	return r, err
}

func (w *worker) awaitResponse(ctx context.Context, s *session, timeout time.Duration) (response, error) {
	expired, release := w.env.Clock.After(timeout)
	defer release()
	select {
	case r := <-s.responses:
		return r, nil
	case <-expired:
		return response{}, errResponseTimeout
	case <-ctx.Done():
		return response{}, ctx.Err()
	}
}
