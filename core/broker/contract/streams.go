package contract

import (
	"context"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/dropack"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// APIQueue is the queue group in which the JetStream servers take the API requests of servers without JetStream.
const APIQueue = delivery.APIQueue

// Streams is what the core does for streams, above all in a cluster.
type Streams Core

// Streams returns that part of the core.
func (c Core) Streams() Streams { return Streams(c) }

// SetDirectory sets the function that names the stream which captures a subject, or returns "". nil removes it.
func (s Streams) SetDirectory(find func(account string, subject []byte) string) {
	s.dispatcher.Streams().SetDirectory(find)
}

// SetAckDirectory sets the function that finds the stream for which a dropped message is answered. nil removes it.
func (s Streams) SetAckDirectory(find dropack.Directory) {
	s.dispatcher.Streams().SetAckDirectory(find)
}

// Set records the subjects and servers of a stream, so that its messages are queued while it has no leader.
func (s Streams) Set(stream leaderqueue.Stream) { s.dispatcher.Streams().Set(stream) }

// SetStopped records whether the store of a stream has failed. Its plain publishes are queued meanwhile.
func (s Streams) SetStopped(account, id string, stopped bool) {
	s.dispatcher.Streams().SetStopped(account, id, stopped)
}

// Handover is the result of sending a message to its stream alone.
type Handover = delivery.Handover

// The results, unless the message was sent.
const (
	StreamAway    = delivery.StreamAway
	StreamMissing = delivery.StreamMissing
)

// Send sends the parts of a message to the stream that captures them, and to no other receiver. It may block.
func (s Streams) Send(account string, parts []Message) Handover {
	return s.dispatcher.Streams().Send(account, parts)
}

// Respond passes a stream's response on to a reply subject that a client has chosen.
func (s Streams) Respond(account string, reply, body []byte) {
	s.dispatcher.Streams().Respond(account, reply, body)
}

// Queue returns this server's queue for a stream, or nil if Set has recorded no subjects for it.
func (s Streams) Queue(account, id string) *leaderqueue.Queue {
	return s.dispatcher.Streams().LeaderQueue(account, id)
}

// SetLocations records where the JetStream servers are, by name. A server without a location may be anywhere.
func (s Streams) SetLocations(locations map[string]leaderqueue.Location) {
	s.dispatcher.Streams().SetServerLocations(locations)
}

// SetRemote is Set for a server without JetStream. Only MQTT's acknowledgements wait for such a stream.
func (s Streams) SetRemote(stream leaderqueue.Stream) { s.dispatcher.Streams().SetRemote(stream) }

// SetRemoteLocations is SetLocations for the streams of SetRemote.
func (s Streams) SetRemoteLocations(locations map[string]leaderqueue.Location) {
	s.dispatcher.Streams().SetRemoteLocations(locations)
}

// UseRemote says that SetRemote has recorded all streams. They have no effect until then.
func (s Streams) UseRemote() { s.dispatcher.Streams().UseRemote() }

// Clear forgets all streams and locations.
func (s Streams) Clear() { s.dispatcher.Streams().Clear() }

// HurryQueues makes the queues send as fast as their streams take the messages, since this server is about to stop.
func (s Streams) HurryQueues() { s.dispatcher.Streams().HurryQueues() }

// AwaitReplays waits until the queues that have a leader have been sent.
func (s Streams) AwaitReplays(ctx context.Context) { s.dispatcher.Streams().AwaitReplays(ctx) }

// DrainQueues prepares for a shutdown. It waits a while for each queue to find a leader, and drops what is left.
func (s Streams) DrainQueues(ctx context.Context) { s.dispatcher.Streams().DrainQueues(ctx) }

// WithImports completes a request to hold messages for the servers that have not loaded its account.
func (s Streams) WithImports(r hold.Request) hold.Request { return s.dispatcher.Holds().WithImports(r) }

// ApplyHold starts, renews or releases a hold on this server. It does not block.
func (s Streams) ApplyHold(r hold.Request) error { return s.dispatcher.Holds().Apply(r) }

// HoldAtHubs asks this server's hubs to hold messages, and waits until they do. ApplyHold releases the hold.
func (s Streams) HoldAtHubs(ctx context.Context, r hold.Request) error {
	return s.dispatcher.Holds().HoldAtHubs(ctx, r)
}

// HoldAtSpoke holds this server's own publishers, and waits until its hubs have their earlier messages. ApplyHold
// releases the hold.
func (s Streams) HoldAtSpoke(ctx context.Context, r hold.Request) error {
	return s.dispatcher.Holds().HoldAtSpoke(ctx, r)
}
