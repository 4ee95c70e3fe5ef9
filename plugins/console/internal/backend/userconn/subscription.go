package userconn

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/header"
)

// A subscription queues at most this much, or one message of the largest size.
const (
	maxQueuedMessages = 1024
	maxQueuedBytes    = 4 << 20
)

// ErrOverflow means that a subscription has lost messages because its queue was full.
var ErrOverflow = errors.New("messages arrive faster than they are read")

// Subscription is a subscription with a bounded queue.
type Subscription struct {
	sub   *nats.Subscription
	inbox string
	ctx   context.Context
	stop  func()
}

// Subscribe returns once the server has the subscription. A refusal, now or after a reload, is reported by Next.
func (c *Conn) Subscribe(ctx context.Context, subject string) (*Subscription, error) {
	ctx, stop := c.watch(ctx, subscriptionTo(subject), nats.MAX_SUBSCRIPTIONS_ERR)
	sub, err := c.nc.SubscribeSync(subject)
	if err != nil {
		stop()
		return nil, err
	}
	s := &Subscription{sub: sub, inbox: c.inbox, ctx: ctx, stop: stop}
	if err = sub.SetPendingLimits(maxQueuedMessages, max(maxQueuedBytes, int(c.nc.MaxPayload()))); err == nil {
		err = c.nc.FlushTimeout(timeout)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Next returns the next message, or nil if none arrives in time. It skips the responses to the connection's requests.
func (s *Subscription) Next(patience time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	for {
		m, err := s.sub.NextMsgWithContext(ctx)
		switch {
		case s.ctx.Err() != nil:
			return nil, context.Cause(s.ctx)
		case errors.Is(err, nats.ErrSlowConsumer):
			return nil, ErrOverflow
		case errors.Is(err, context.DeadlineExceeded):
			return nil, nil
		case errors.Is(err, nats.ErrNoResponders): // a response, too
		case err != nil:
			return nil, err
		case !strings.HasPrefix(m.Subject, s.inbox):
			return m, nil
		}
	}
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.stop()
	_ = s.sub.Unsubscribe() // it fails only on a closed connection
}

// HeaderBlock encodes headers, sorted by name. It returns nil if there are none.
func HeaderBlock(h nats.Header) []byte {
	if len(h) == 0 {
		return nil
	}
	w := header.New(nil)
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for _, value := range h[name] {
			w.Add(name, value)
		}
	}
	return w.End()
}
