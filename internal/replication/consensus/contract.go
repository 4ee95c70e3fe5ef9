package consensus

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// GroupID identifies a group on all its servers. For a stream it is the stream's identity.
type GroupID [15]byte

// Member is one replica of a group. A server whose store lost data returns as another member.
type Member struct {
	Server      string // the server's name
	Incarnation uint64 // of the store that holds the replica
}

// Network carries frames between servers. Frames to one server arrive in order. They may be lost, and a loss or a
// reconnect is reported as that server going down.
type Network interface {
	// Send queues a frame of any size and does not block. The frame belongs to the network afterwards.
	Send(to string, frame []byte)
	// Listen is called once, before Send. A received frame belongs to the receiver. Neither function may block.
	Listen(receive func(from string, frame []byte), down func(server string))
}

// Machine is the state that a group replicates: a stream, or the cluster's metadata. Except for Serve, its methods
// are called one at a time.
type Machine interface {
	// Follow applies a committed step of another leader to memory. The group writes the step to the store. An error
	// stops this replica, which then catches up anew.
	Follow(ops []storage.Op) error
	// Lead reports that all earlier steps are applied, and that the machine may now submit its own.
	Lead()
	// Resign ends leadership, and returns when memory holds only what is committed.
	Resign(ctx context.Context) error
	// CatchUp replaces the machine's state, in the store and in memory, with a copy from another replica.
	CatchUp(ctx context.Context, source Source) error
	// Serve answers a request that another replica's machine made through a Source.
	Serve(ctx context.Context, request []byte) ([]byte, error)
}

// Source is a current replica of the same group on another server.
type Source interface {
	// Fetch sends a request to the source's Machine.Serve and returns the answer.
	Fetch(ctx context.Context, request []byte) ([]byte, error)
	// Cut is like Fetch, but the source answers between two steps, with all applied steps readable from its store.
	// When CatchUp succeeds, the replica continues with the step after the last Cut.
	Cut(ctx context.Context, request []byte) ([]byte, error)
}
