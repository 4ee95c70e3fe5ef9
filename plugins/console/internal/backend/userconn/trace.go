package userconn

import (
	"context"
	"errors"
	"maps"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
)

// Trace asks the servers to trace a message without delivering it. It passes each event to more, until that returns
// false or ctx ends.
func (c *Conn) Trace(ctx context.Context, m *nats.Msg, more func(event []byte) bool) error {
	destination, events := c.expect(maxResponses)
	defer c.forget(destination)
	traced := onlyTraced(m, destination)
	watched, stop := c.watch(ctx, publishTo(destination))
	defer stop()
	err := c.await(watched, traced, events, func(event *nats.Msg) bool { return more(event.Data) })
	if isRefusal(context.Cause(c.replies)) {
		return c.refuseWithoutInbox(watched, traced)
	}
	if isRefusal(err) && !isRefusal(context.Cause(watched)) {
		return awaitAfterRefusal(watched, events, more, err)
	}
	if isRefusal(err) {
		return &Refusal{"to trace a message, the user must also be allowed to publish to " + c.inboxPrefix() + ".>"}
	}
	return err
}

// Permit lets a connection trace changes to a destination until revoke is called.
type Permit func(clientID uint64, destination string) (revoke func())

// TraceChanges is Trace for the question whether transforms would change the message. The user needs only the
// permission to publish it. See [msgtrace.ChangesHeader].
func (c *Conn) TraceChanges(ctx context.Context, m *nats.Msg, permit Permit, more func(event []byte) bool) error {
	clientID, err := c.nc.GetClientID()
	if err != nil {
		return err
	}
	destination, events := c.expect(maxResponses)
	defer c.forget(destination)
	revoke := permit(clientID, destination)
	defer func() {
		// The permit must last until the server has read the message. Without a system account, it would deliver it.
		if c.nc.FlushTimeout(timeout) != nil {
			c.Close()
		}
		revoke()
	}()
	traced := onlyTraced(m, destination)
	traced.Header.Set(msgtrace.ChangesHeader, "true")
	err = c.await(ctx, traced, events, func(event *nats.Msg) bool { return more(event.Data) })
	if isRefusal(err) && context.Cause(c.replies) == nil {
		return awaitAfterRefusal(ctx, events, more, err)
	}
	return err
}

func onlyTraced(m *nats.Msg, destination string) *nats.Msg {
	traced := &nats.Msg{Subject: m.Subject, Data: m.Data, Header: nats.Header{
		msgtrace.DestHeader: {destination}, msgtrace.OnlyHeader: {"true"},
	}}
	maps.Copy(traced.Header, m.Header)
	return traced
}

// refuseWithoutInbox returns why a user who may not subscribe to the inbox gets no trace. No event can arrive, but the
// server's error still tells whether the subject is denied. watched ends when the trace's destination is denied.
func (c *Conn) refuseWithoutInbox(watched context.Context, traced *nats.Msg) error {
	err := c.Publish(watched, traced)
	if err != nil && !isRefusal(context.Cause(watched)) {
		return err
	}
	return &Refusal{
		"to trace a message, the user must also be allowed to publish and subscribe to " + c.inboxPrefix() + ".>",
	}
}

func isRefusal(err error) bool {
	_, refused := errors.AsType[*Refusal](err)
	return refused
}

// awaitAfterRefusal reads the events of a message that permissions or a transform have refused. They follow the
// server's error, and show the steps that have led to it. Without them, it returns the refusal.
func awaitAfterRefusal(ctx context.Context, events <-chan *nats.Msg, more func([]byte) bool, refusal error) error {
	ctx, cancel := context.WithTimeout(ctx, refusalDelay)
	defer cancel()
	for {
		select {
		case event := <-events:
			if !more(event.Data) {
				return nil
			}
		case <-ctx.Done():
			return refusal
		}
	}
}

// inboxPrefix returns the user's prefix of reply subjects.
func (c *Conn) inboxPrefix() string {
	if prefix := c.nc.Opts.InboxPrefix; prefix != "" {
		return prefix
	}
	return "_INBOX"
}
