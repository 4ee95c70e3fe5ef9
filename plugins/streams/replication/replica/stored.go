package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// Stored describes a replica that is not open.
type Stored struct {
	engine.StoredReplica
	engine.ReplicaSummary
	Lineage uint64
	State   consensus.ReplicaState // without a server
}

// Inspect reads what a replica would hold after a rescue, and changes nothing.
func Inspect(ctx context.Context, e *engine.Engine, r engine.StoredReplica) (Stored, error) {
	session, err := e.OpenSession(ctx, r.Store)
	if err != nil {
		return Stored{}, err
	}
	defer session.Close(ctx) //nolint:errcheck // it was only read
	raft, err := consensus.ReadStored(ctx, session.Store, r.ID)
	if err != nil {
		return Stored{}, err
	}
	summary, err := engine.InspectReplica(ctx, session.Store, r.ID, raft.Unapplied, raft.State.Partial)
	raft.State.Extent = &consensus.Extent{Stored: summary.Stored, Logged: summary.Logged}
	return Stored{StoredReplica: r, ReplicaSummary: summary, Lineage: raft.Lineage, State: raft.State}, err
}

// Alone describes how a server outside any cluster turns a replica into a stream that is not replicated.
type Alone struct {
	Engine   *engine.Engine
	Logger   *slog.Logger
	Frontend engine.Frontend // serves until the replica's group has ended
	Config   []byte          // replaces the stream's
}

const (
	// aloneServer is the only member of the group that Alone starts.
	aloneServer = "alone"
	// leadTimeout bounds the time in which that member applies its log.
	leadTimeout  = time.Minute
	leadInterval = 5 * time.Millisecond
)

// Localize applies the whole log of a stored replica, and ends its group. The caller must adopt the stream.
func (a Alone) Localize(ctx context.Context, stored Stored) (*engine.Stream, error) {
	node := consensus.NewNode(consensus.Options{Server: aloneServer, Network: noNetwork{}, Logger: a.Logger})
	defer node.Close()
	settings := stored.Settings
	settings.Store = stored.Store
	r, err := Open(ctx, Options{
		Engine: a.Engine, Node: node, Logger: a.Logger, ID: stored.ID, Name: stored.Name, Created: stored.Created,
		Settings: settings, Config: stored.Config, Incarnation: 1, HasData: true, Lineage: stored.Lineage,
		Frontend: a.Frontend,
	})
	if err != nil {
		return nil, err
	}
	err = r.leadAlone(ctx)
	if err == nil {
		err = r.Stream().Update(ctx, r.Stream().Settings(), a.Config)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close(context.WithoutCancel(ctx)))
	}
	local, err := r.Localize(ctx)
	if errors.Is(err, ErrNotAlone) {
		err = errors.Join(err, r.Close(context.WithoutCancel(ctx)))
	}
	return local, err
}

// leadAlone starts the replica as the only member of its group, and returns when it leads.
func (r *Replica) leadAlone(ctx context.Context) error {
	r.group.SetMembers([]string{aloneServer})
	r.Start()
	if err := r.group.Rescue(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, leadTimeout)
	defer cancel()
	for !r.Leading() || !r.group.Status().Leading {
		if !wait.Sleep(ctx, leadInterval) {
			return fmt.Errorf("applying its log: %w", errors.Join(ctx.Err(), r.group.Status().Err))
		}
	}
	return nil
}

// noNetwork reaches no server.
type noNetwork struct{}

func (noNetwork) Send(string, ...[]byte)                      {}
func (noNetwork) Listen(func(string, []byte), func(string))   {}
func (noNetwork) Traffic(string) (received, delivered uint64) { return 0, 0 }
