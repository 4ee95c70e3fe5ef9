package wiring

import "context"

// StreamShutdown is JetStream's part of a shutdown. Package node lists the phases, and calls these methods in their
// order. Each returns soon after its context ends. It is provided while JetStream runs.
type StreamShutdown interface {
	// AsksServices reports whether a transform may need a client's response to finish a message.
	AsksServices() bool
	// HandOver passes the replicated streams to other servers, with their inboxes stored.
	HandOver(context.Context)
	// FinishTransforms stores the present messages of the inboxes while clients can still respond to transforms.
	FinishTransforms(context.Context)
	// StoreInboxes stores the messages that are here or on their way, and what the streams republish to each other.
	StoreInboxes(context.Context)
	// AwaitPeers waits for the servers that shut down too, and need this one's replicas for a majority.
	AwaitPeers(context.Context)
	// EndPulls answers the waiting pull requests that no other server takes over. It may be called during any phase.
	EndPulls(context.Context)
}
