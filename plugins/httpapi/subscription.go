package httpapi

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
)

// A feed that has this much queued stops its connection from reading.
const (
	maxQueuedMessages = 1024
	maxQueuedBytes    = 256 << 10
)

// subscription ends with its connection, or when the server revokes it.
type subscription struct {
	subject string
	sub     *nats.Subscription
	alive   context.Context
	end     context.CancelCauseFunc
}

// subscribe returns when the server has accepted a subscription. queue may be empty. handle gets the subscription's
// context.
func (c *client) subscribe(ctx context.Context, name, queue string, handle func(context.Context, *nats.Msg)) (
	*subscription, error,
) {
	if err := c.checkLine(name, queue); err != nil {
		return nil, err
	}
	s := &subscription{subject: name}
	s.alive, s.end = context.WithCancelCause(c.alive)
	c.subscriptions.Store(s, nil)
	context.AfterFunc(s.alive, func() { c.subscriptions.Delete(s) })
	err := c.confirm(ctx, subscriptionTo(name), func() (err error) { // it may outlast a call whose ctx ends
		s.sub, err = c.nc.QueueSubscribe(name, queue, func(m *nats.Msg) { handle(s.alive, m) })
		context.AfterFunc(s.alive, func() {
			_ = s.sub.Unsubscribe() // fails if the subscription or the connection is gone
		})
		return err
	})
	if latest := c.nc.LastError(); errors.Is(latest, nats.ErrMaxSubscriptionsExceeded) {
		err = latest // it is always the same value, so confirm does not see it a second time
	}
	if err != nil {
		s.end(err)
		return nil, err
	}
	return s, nil
}

// close ends the subscription before the connection's next operation.
func (s *subscription) close() {
	_ = s.sub.Unsubscribe() // fails if the subscription or the connection is gone
	s.end(nil)
}

func subscriptionTo(name string) string {
	return "Violation for Subscription to " + strconv.Quote(name)
}

// endRefusedSubscriptions ends the subscriptions that the server has revoked, or whose messages nats.go has dropped.
func (c *client) endRefusedSubscriptions(overflowed *nats.Subscription, err error) {
	for key := range c.subscriptions.Range {
		s := key.(*subscription)
		lostMessages := overflowed != nil && overflowed.Subject == s.subject
		if lostMessages || strings.Contains(err.Error(), subscriptionTo(s.subject)) {
			s.end(problemOf(err))
		}
	}
}

// feed is a subscription whose messages one goroutine takes in order.
type feed struct {
	*subscription
	messages    chan *nats.Msg
	taken       chan struct{} // signals that the queue has become shorter
	unthrottled atomic.Int32  // counts the operations that need the connection to keep reading
}

func (c *client) openFeed(ctx context.Context, name, queue string) (*feed, error) {
	f := &feed{messages: make(chan *nats.Msg), taken: make(chan struct{}, 1)}
	var err error
	f.subscription, err = c.subscribe(ctx, name, queue, func(alive context.Context, m *nats.Msg) {
		select {
		case f.messages <- m:
		case <-alive.Done():
		}
		select {
		case f.taken <- struct{}{}:
		default:
		}
	})
	return f, err
}

// backlog returns what is queued. It is zero unless a message follows the one that is being handed over.
func (f *feed) backlog() (messages, bytes int) {
	messages, bytes, err := f.sub.Pending()
	if err != nil || messages <= 1 {
		return 0, 0
	}
	return messages, bytes
}

// awaitRoom returns when the queue is short, or the feed has ended.
func (f *feed) awaitRoom() {
	for f.alive.Err() == nil && f.unthrottled.Load() == 0 {
		if messages, bytes := f.backlog(); messages < maxQueuedMessages && bytes < maxQueuedBytes {
			return
		}
		select {
		case <-f.taken:
		case <-f.alive.Done():
		}
	}
}

// unthrottle lets the connection read whatever is queued, until resume is called.
func (f *feed) unthrottle() (resume func()) {
	f.unthrottled.Add(1)
	select {
	case f.taken <- struct{}{}:
	default:
	}
	return func() { f.unthrottled.Add(-1) }
}

// throttledConn reads no faster than the messages of a feed are taken. nats.go alone would queue them, and then drop
// them.
type throttledConn struct {
	net.Conn
	feed atomic.Pointer[feed] // nil for no limit
}

func (c *throttledConn) Read(p []byte) (int, error) {
	if f := c.feed.Load(); f != nil {
		f.awaitRoom()
	}
	return c.Conn.Read(p)
}
