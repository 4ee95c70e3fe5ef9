package consensus

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/sdk/storage"
)

// GroupID identifies a group on all its servers. For a stream it is the stream's identity.
type GroupID [15]byte

// String returns the ID in hexadecimal digits.
func (id GroupID) String() string { return hex.EncodeToString(id[:]) }

// Member is one replica of a group. A server whose replica lost data returns as another member.
type Member struct {
	Server string // the server's name
	// Incarnation is that of the store for a founding member. Every other replica draws a random one.
	Incarnation uint64
}

// Network carries frames between servers. Frames to one server arrive in order. They may be lost, and a loss or a
// reconnect is reported as that server going down.
type Network interface {
	// Send queues a frame of any size, in one or more parts, and does not block. The parts must not change afterwards.
	Send(to string, parts ...[]byte)
	// Listen is called once, before Send. A received frame belongs to the receiver. Neither function may block.
	// Both may call Send, and Send must not call either.
	Listen(receive func(from string, frame []byte), down func(server string))
	// Traffic returns how many bytes have arrived from a server, and how many are known to have reached it. Parts of
	// frames count.
	Traffic(server string) (received, delivered uint64)
}

// Machine is the state that a group replicates: a stream, or the cluster's metadata. Except for Serve, its methods
// are called one at a time. They may call the group's Submit methods, Status and, except in Follow, Sync.
type Machine interface {
	// Follow applies a committed step of another leader to memory. The group writes the step to the store afterwards,
	// so Follow may change the elements of ops, but not the bytes that they point to. A SubmitLocal during Follow is
	// written atomically with the step; with an empty batch it reports when the step can be read from the store.
	// An error stops this replica, which then catches up anew.
	Follow(ops []storage.Op) error
	// Lead reports that all earlier steps are applied and stored, and that the machine may now submit its own.
	Lead()
	// Resign ends leadership, and returns when memory holds only what is committed. Unless the store hangs, all
	// submitted steps are done before the call. After an error the group calls Reload. A provisional leader resigns
	// without a call of Lead.
	Resign(ctx context.Context) error
	// Reload rebuilds memory from the store, which may have lost its latest steps when it failed. If it keeps
	// failing, the replica catches up anew.
	Reload(ctx context.Context) error
	// CatchUp replaces the machine's state, in the store and in memory, with a copy from another replica. It calls
	// Source.Cut at least once, and writes with SubmitLocal or durably in a session of its own. After an error or a
	// restart it is called again, and until it has succeeded only Serve is called, for Group.Others. Every replica but
	// the founding members starts with it.
	CatchUp(ctx context.Context, source Source) error
	// Serve answers a request that another replica's machine made through a Source. On a leader, memory may be ahead
	// of what is committed; the store never is.
	Serve(ctx context.Context, request []byte) ([]byte, error)
}

// Source is a current replica of the same group on another server.
type Source interface {
	// Fetch sends a request to the source's Machine.Serve and returns the answer.
	Fetch(ctx context.Context, request []byte) ([]byte, error)
	// Cut is like Fetch, but the source answers between two steps, with all applied steps readable from its store.
	// When CatchUp succeeds, the replica continues with the step after the last Cut.
	Cut(ctx context.Context, request []byte) ([]byte, error)
	// Diverged reports that the local state may contradict the source's, as after a rescue. CatchUp must then discard
	// it before its first Fetch or Cut. Otherwise the local state is an older or partial copy, and may be reused.
	Diverged() bool
	// Inspect is a Fetch that may precede the discarding of a diverged state.
	Inspect(ctx context.Context, request []byte) ([]byte, error)
}

// Errors of a group.
var (
	// ErrNotLeader means that this replica does not lead. A step that fails with it is stored nowhere.
	ErrNotLeader = errors.New("replica is not the leader")
	// ErrUnknown means that leadership ended after a step was proposed. The step may still be committed.
	ErrUnknown = errors.New("leadership was lost before the outcome was known")
	// ErrClosed means that the group or its node is closed.
	ErrClosed = errors.New("replication group is closed")
	// ErrNoPeer means that no other replica is reachable and current.
	ErrNoPeer = errors.New("no current replica is reachable")
	// ErrIncomplete means that this replica holds only part of a copy.
	ErrIncomplete = errors.New("replica is catching up")
)

// Options configures a Node.
type Options struct {
	Server  string // this server's name
	Network Network
	Logger  *slog.Logger // nil discards
	// StoreLogBytes limits the Raft logs of all groups in one store. The default is 256 MiB.
	StoreLogBytes int64
	// Memory bounds the entries on their way to each server, and those that are kept for followers. It may be nil.
	Memory *budget.Server
	// Loading says that the server does not know yet which replicas it has stored. It must call Node.Expect.
	Loading bool

	// Seed, if not 0, determines the node's incarnations and pauses. It must differ for each start of each server.
	Seed uint64
	// Mistakes are planted by simulations.
	Mistakes invariant.Mistakes
}

// GroupOptions configures one replica of a group.
type GroupOptions struct {
	ID   GroupID
	Name string // for log lines and the label of the Raft log
	// DoctorName is the name under which `trellis doctor` rescues the group.
	DoctorName string

	// Store is a session that only this group writes to, and StoreEpoch is its epoch. The group reopens the session
	// after a failure. The caller closes it after the group.
	Store      storage.Store
	StoreEpoch uint64
	// Unsynced says that Store reports a write without waiting for a disk. It affects only speed.
	Unsynced bool
	// AlwaysReading makes a follower ask to be told of each commit at once, as if it served reads all the time. It
	// affects only speed.
	AlwaysReading bool
	// BatchBytes, if not 0, limits the entries that are written to Store at once. A larger entry is written alone.
	BatchBytes int
	// StoreName identifies the store behind the session. Groups with the same name share Options.StoreLogBytes.
	StoreName string
	// Incarnation is that of the store. If it differs from the stored one, the replica rejoins as a new member.
	Incarnation uint64

	// Bootstrap lists the founding members, in the same order on each of them; the first is preferred as the first
	// leader. Their machines must hold equal state. It is ignored if the store knows the group already, or if it does
	// not list this server with this Incarnation. A replica without state then waits until a leader adds it. A founder
	// that finds the group running votes only when it has followed a leader, or all voters have answered it.
	Bootstrap []Member
	// HasData is for a new replica that waits to be added although its machine has data. If the group turns out not to
	// exist, a rescue starts it from this replica rather than from an empty one.
	HasData bool
	// SetAside says that this server's last replica is in a damaged store that was set aside. Until the new one has
	// caught up, the group is not rescued automatically if that could lose a committed step. A replica that has a state
	// was put back, perhaps from a backup: see recovery.PutBack.
	SetAside bool
	// AwaitsData, if set, is asked before an automatic rescue starts the group from an empty replica. If it reports
	// that the group has had data, the replica counts as set aside instead, so the group waits.
	AwaitsData func() bool
	// Lineage tells apart groups that use the same ID one after the other, as when a stream is scaled to one replica
	// and up again. It must rise each time. Stored Raft state of a lower lineage is discarded.
	Lineage uint64

	Machine Machine
	// Repairer is optional.
	Repairer Repairer
	// KeepLogged, if set, is called before a replica of another history discards its log. It gets the steps that are
	// not applied, which that history may have committed. Machine.CatchUp or a rescue follows.
	KeepLogged func(ctx context.Context, unapplied Steps) error
	// OnChange, if set, is called when the leader, the membership or a flag of the status has changed. Calls come one
	// at a time. It must not block, and must not call Close, Delete, Leave or Rescue.
	OnChange func(Status)

	// OnRejoin, if set, is called on a leader when a follower has restarted or is reachable again. It must not block.
	OnRejoin func()

	// Transfer, if set, is called in place of Group.Transfer when the leader is no longer a wanted member.
	Transfer func(ctx context.Context, server string) error

	// Quota, if set, keeps a follower within its server's storage limit. It is called often, and must not block.
	Quota func() Quota

	// LogBytes limits the Raft log that is kept for members that are down. The default is 64 MiB.
	LogBytes int64
}
