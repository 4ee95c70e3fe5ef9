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
	if _, refused := errors.AsType[*Refusal](context.Cause(watched)); refused && err != nil {
		return &Refusal{"to trace a message, the user must also be allowed to publish to " + c.inboxPrefix() + ".>"}
	}
	return err
}

// inboxPrefix returns the user's prefix of reply subjects.
func (c *Conn) inboxPrefix() string {
	if prefix := c.nc.Opts.InboxPrefix; prefix != "" {
		return prefix
	}
	return "_INBOX"
}
