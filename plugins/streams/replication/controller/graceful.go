package controller

import "context"

// Graceful is a [Service] that keeps its clients' messages when a change of the members interrupts it.
type Graceful interface {
	// TransferTo makes the replica on a server the leader.
	TransferTo(ctx context.Context, server string) error
	// Quiesce is called before a stream is reopened with or without replication, and reopened afterwards, whatever the
	// outcome. reopened must not block.
	Quiesce(context.Context) (reopened func())
}

func (c *Copy) quiesce(ctx context.Context) (reopened func()) {
	if graceful, ok := c.service.(Graceful); ok {
		return graceful.Quiesce(ctx)
	}
	return func() {}
}
