package userconn

import (
	"context"
	"errors"
	"maps"

	"github.com/nats-io/nats.go"
)

// Trace asks the servers to trace a message without delivering it. It passes each event to more, until that returns
// false or ctx ends.
func (c *Conn) Trace(ctx context.Context, m *nats.Msg, more func(event []byte) bool) error {
	destination, events := c.expect(maxResponses)
	defer c.forget(destination)
	traced := &nats.Msg{Subject: m.Subject, Data: m.Data, Header: nats.Header{
		"Nats-Trace-Dest": {destination}, "Nats-Trace-Only": {"true"},
	}}
	maps.Copy(traced.Header, m.Header)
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
