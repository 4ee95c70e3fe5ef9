package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

// Options describes one server's replica of a stream.
type Options struct {
	Engine *engine.Engine
	Node   *consensus.Node
	Logger *slog.Logger // nil discards

	ID      consensus.GroupID // also the stream's identity
	Name    engine.Name
	Created time.Time
	// Settings.Store names the local store. The other settings and Config only initialize a new stream; afterwards the
	// leader changes them with Stream.Update.
	Settings engine.Settings
	Config   []byte
	// Latest, if set, returns the present Settings and Config, for a rescue of a copy that has none.
	Latest func() (engine.Settings, []byte, error)
	// Obsolete is set for a copy that is opened only to be deleted.
	Obsolete bool

	// These are passed to the group; see consensus.GroupOptions.
	Incarnation uint64
	Bootstrap   []consensus.Member
	HasData     bool
	Lineage     uint64
	LogBytes    int64
	Quota       func() consensus.Quota
	Transfer    func(ctx context.Context, server string) error
	AwaitsData  func() bool

	// CheckInterval is the longest time between a change and the next comparison of the replicas; default: 10 s.
	CheckInterval time.Duration

	// Frontend serves for the life of the replica. It is not called before Start.
	Frontend engine.Frontend

	// The callbacks are optional. They run one at a time, and may block and use the stream, but must not call Close,
	// Leave, Delete or Localize. OnLead and OnResign alternate.

	// OnLead is called when the stream accepts changes. Redelivery, dead-letter events and expiry begin afterwards.
	OnLead func(*Replica)
	// OnResign is called when leadership has ended. The replica does not lead again before it returns.
	OnResign func(*Replica)
	// OnChange is called after the group's status has changed, or a follower's settings or consumers may have.
	OnChange func(*Replica)
}

// Replica is one server's copy of a replicated stream. It is safe for concurrent use.
type Replica struct {
	options Options
	logger  *slog.Logger
	session engine.Session // the group's
	group   *consensus.Group
	engine  *engine.Replica

	role     role
	machine  machine
	repairer repairer
}

// Open loads or creates a replica, which stays passive until Start. If the engine has a stream with the same ID that is
// not replicated, that stream is closed and becomes the replica; Bootstrap must then list only this server, or none.
func Open(ctx context.Context, o Options) (*Replica, error) {
	r := &Replica{options: o, logger: o.Logger}
	if r.logger == nil {
		r.logger = slog.New(slog.DiscardHandler)
	}
	r.logger = r.logger.With("account", o.Name.Account, "stream", o.Name.Stream)
	r.role.init(r)
	r.machine.Replica, r.repairer.replica = r, r
	var err error
	r.session, err = o.Engine.OpenSession(ctx, o.Settings.Store)
	if err != nil {
		return nil, fmt.Errorf("stream %q: %w", o.Name.Stream, err)
	}
	r.group, err = o.Node.OpenGroup(ctx, consensus.GroupOptions{
		ID: o.ID, Name: o.Name.Account + "/" + o.Name.Stream, DoctorName: doctorName(o.Name),
		Store: r.session.Store, StoreEpoch: r.session.Opening.Epoch, StoreName: o.Settings.Store,
		Unsynced:    r.session.Opening.Class != storage.SurvivesPower,
		BatchBytes:  r.session.Description.Limits.Batch / 2,
		Incarnation: o.Incarnation, Bootstrap: o.Bootstrap, HasData: o.HasData, Lineage: o.Lineage,
		LogBytes: o.LogBytes, Quota: withDiskReserve(o.Quota, r.session.Opening.Gauge),
		Machine: &r.machine, Repairer: &r.machine, OnChange: func(consensus.Status) { r.role.noteChange() },
		OnRejoin: r.role.noteRejoin, SetAside: o.Engine.IsSetAside(o.ID), Transfer: o.Transfer,
		AwaitsData: o.AwaitsData, KeepLogged: r.machine.keepLogged,
	})
	if err != nil {
		return nil, errors.Join(err, r.closeSession(ctx))
	}
	status := r.group.Status()
	r.engine, err = o.Engine.Attach(ctx, engine.ReplicaOptions{
		ID: o.ID, Name: o.Name, Created: o.Created, Settings: o.Settings, Config: o.Config, Obsolete: o.Obsolete,
		// Once a leader has begun, founding an empty stream would be a loss.
		Founder:  !status.CatchingUp && status.LeaderEpoch == 0,
		Frontend: o.Frontend, Replicator: &r.machine, Others: r.machine.others, Whole: r.group.Whole,
		Confirm: r.machine.confirm, Leased: r.machine.leased, CheckInterval: o.CheckInterval,
	})
	if err != nil {
		return nil, errors.Join(err, r.group.Close(ctx), r.closeSession(ctx))
	}
	if r.engine.Incomplete() != nil && ctx.Err() != nil { // the load was interrupted, which is no damage
		return nil, errors.Join(ctx.Err(), r.Close(context.WithoutCancel(ctx)))
	}
	if err := r.engine.Incomplete(); err != nil && !status.CatchingUp {
		r.machine.resync(err)
	} else if status.Recovery.Data.IsUnreadable() || (err != nil && status.Applied > 0) {
		r.machine.damaged.Store(true) // it was damaged at an earlier start too
	}
	return r, nil
}

// ExpectStored tells a node which replicas an engine has stored; see [consensus.Node.Expect].
func ExpectStored(node *consensus.Node, e *engine.Engine) {
	var ids []consensus.GroupID
	for _, stored := range e.Replicas() {
		ids = append(ids, stored.ID)
	}
	node.Expect(ids)
}

// reserveOverdraft is how much of its disk's reserve a follower may use to keep its group's majority.
const reserveOverdraft = 4 << 20

// withDiskReserve makes a follower full once its disk has only the room left that is reserved for removals.
func withDiskReserve(quota func() consensus.Quota, gauge storage.Gauge) func() consensus.Quota {
	if quota == nil {
		return nil
	}
	return func() consensus.Quota {
		q := quota()
		if gauge.Crowded() {
			q.Free = min(q.Free, -1)
			q.Overdraft = reserveOverdraft
			q.Reserve = 0 // Free no longer falls with what the replica takes
		}
		return q
	}
}

// Start makes the replica take part in its group. Call the group's SetMembers and SetHolders first.
func (r *Replica) Start() {
	r.repairer.schedule()
	r.group.Start()
}

// Stream returns the stream, which is the same for the life of the replica. Changes fail with engine.ErrFollowing
// unless the replica leads.
func (r *Replica) Stream() *engine.Stream { return r.engine.Stream() }

// ExceedsQuota is that of the group.
func (r *Replica) ExceedsQuota() bool { return r.group.ExceedsQuota() }

// Store returns the name of the store that holds the replica, also while the stream is not loaded.
func (r *Replica) Store() string { return r.options.Settings.Store }

// Group returns the consensus group, for its status, membership and rescue. Use the replica to close it.
func (r *Replica) Group() *consensus.Group { return r.group }

// Leading reports whether the stream accepts changes here.
func (r *Replica) Leading() bool { return r.role.leading() }

const (
	// readWait is how long a follower's read waits for the entries that it has received.
	readWait = 50 * time.Millisecond
	// flushWait is how long a leader that steps down waits for its unconfirmed acknowledgements to be committed.
	flushWait = time.Second
)

// ErrNotCurrent reports a replica that is too far behind to answer reads.
var ErrNotCurrent = errors.New("replica is not current")

// WaitReadable prepares a lookup on any replica. On a follower it briefly waits for the entries that have arrived, so
// that a client usually reads its own writes. It fails with ErrNotCurrent if the replica should not answer.
func (r *Replica) WaitReadable(ctx context.Context) error {
	if r.Leading() {
		return nil
	}
	if !r.group.Current() {
		return ErrNotCurrent
	}
	brief, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	_ = r.group.WaitApplied(brief) // the last entry may never be committed
	return ctx.Err()
}

// Transfer hands leadership to the replica on a server, or to the best one if server is "". Unlike the group's method,
// it first commits the acknowledgements that no client waits for.
func (r *Replica) Transfer(ctx context.Context, server string) error {
	r.flush(ctx)
	return r.group.Transfer(ctx, server)
}

func (r *Replica) flush(ctx context.Context) {
	if r.Leading() {
		ctx, cancel := context.WithTimeout(ctx, flushWait)
		defer cancel()
		_ = r.Stream().Flush(ctx) // lost acknowledgements only cause redeliveries
	}
}

// announceTimeout limits how long the callbacks wait while a follower announces its store's limits.
const announceTimeout = time.Second

// announceLimits does nothing unless the store's limits are unusually small, and the leader does not know them.
func (r *Replica) announceLimits() {
	ctx, cancel := context.WithTimeout(context.Background(), announceTimeout)
	defer cancel()
	_ = r.engine.AnnounceLimits(ctx) // the next change, such as a state check, tries again
}

// forgetSetAside records that the replica has replaced the one in a store that was set aside, once it has a state and a
// leader. One that was put back must have caught up, or a restart would end its wait for the other stores.
func (r *Replica) forgetSetAside() {
	e, id := r.options.Engine, r.options.ID
	if !e.IsSetAside(id) {
		return
	}
	status := r.group.Status()
	inDoubt := status.Recovery.History == recovery.SetAside || status.Recovery.History == recovery.PutBack
	if !inDoubt && status.Leader != "" {
		e.ForgetSetAside(id)
	}
}

// Close stops the replica and leaves it in its store. If it leads, OnResign has returned by the time Close does.
func (r *Replica) Close(ctx context.Context) error {
	r.flush(ctx)
	return r.end(ctx, r.group.Close, r.engine.Detach)
}

// Delete closes the replica and removes it from its store, after the stream was deleted. It need not have been started.
func (r *Replica) Delete(ctx context.Context) error {
	return r.end(ctx, r.group.Delete, r.engine.Delete)
}

// Leave is Delete for a stream that lives on elsewhere.
func (r *Replica) Leave(ctx context.Context) error {
	return r.end(ctx, r.group.Leave, r.engine.Delete)
}

// ErrNotAlone reports that Localize was called on a replica that is not the leader and only member of its group.
var ErrNotAlone = errors.New("replica is not the only member of its group")

// Localize closes the replica, deletes its group, and returns the stream as one that is not replicated. The caller must
// adopt it. With ErrNotAlone the replica keeps running.
func (r *Replica) Localize(ctx context.Context) (local *engine.Stream, err error) {
	if status := r.group.Status(); !status.Leading || len(status.Members) != 1 {
		return nil, ErrNotAlone
	}
	r.flush(ctx)
	err = r.end(ctx, r.group.Delete, func(ctx context.Context) (err error) {
		if r.engine.Incomplete() != nil { // the end of the group has interrupted the engine while it resigned
			if err := r.engine.Reload(ctx); err != nil {
				return errors.Join(err, r.engine.Detach(ctx))
			}
		}
		local, err = r.engine.Localize(ctx)
		return err
	})
	return local, err
}

// NewMove prepares a move of the replica to another store of this server.
func (r *Replica) NewMove(store string) *engine.ReplicaMove { return r.engine.NewMove(store) }

// FinishMove is Close, but also finishes a move to the store with an incarnation. The replica is the same member of its
// group when it is opened there, with its log and its vote.
func (r *Replica) FinishMove(ctx context.Context, m *engine.ReplicaMove, incarnation uint64) error {
	r.flush(ctx)
	r.options.Node.ExpectAgain(r.options.ID)
	adapt := func(d *storage.Document) error { return consensus.ChangeStore(d, r.options.ID, incarnation) }
	return r.end(ctx, r.group.Close, func(ctx context.Context) error { return m.Finish(ctx, adapt) })
}

// end stops the group and then the stream. If the group's state could not be removed, the stream's stays too.
func (r *Replica) end(ctx context.Context, endGroup, endStream func(context.Context) error) error {
	r.repairer.stop()
	err := errors.Join(endGroup(ctx), r.role.stop(ctx))
	if err != nil {
		endStream = r.engine.Detach
	}
	return errors.Join(err, endStream(ctx), r.closeSession(ctx))
}

func (r *Replica) closeSession(ctx context.Context) error {
	_, err := r.session.Close(ctx)
	return err
}

// doctorName returns consensus.GroupOptions.DoctorName. The groups of NATS Streaming are rescued together.
func doctorName(n engine.Name) string {
	if n.Kind == "stan" {
		return "streaming"
	}
	return diagnosis.StreamName(n.Account, n.Stream)
}
