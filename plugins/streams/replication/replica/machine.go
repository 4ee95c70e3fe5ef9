package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/sdk/storage"
)

// machine is the stream as its group sees it, and the group as the stream sees it.
type machine struct {
	*Replica
	// refusing is set when the group has refused a step. The engine decided the later ones on top of it, so they must
	// be refused too until it has resigned.
	refusing atomic.Bool
	// damaged is set while the replica catches up only because it could not be loaded. Its readable messages are good.
	damaged atomic.Bool
	// nextOutageProbe is when HandleOutage, which alone uses it, may ask the other replicas again.
	nextOutageProbe time.Time
}

var (
	_ consensus.Machine  = (*machine)(nil)
	_ consensus.Repairer = (*machine)(nil)
	_ engine.Replicator  = (*machine)(nil)
)

// Propose implements engine.Replicator.
func (m *machine) Propose(ops, private []storage.Op, done func(error)) {
	m.submit(done, func(done func(error)) error { return m.group.SubmitStep(ops, private, done) })
}

// confirm implements engine.ReplicaOptions.Confirm.
func (m *machine) confirm(done func(error)) { m.submit(done, m.group.ConfirmLeadership) }

// leased implements engine.ReplicaOptions.Leased.
func (m *machine) leased() bool { return !m.refusing.Load() && m.group.HoldsLease() }

// submit passes a request to the group through send, and translates its errors for the engine.
func (m *machine) submit(done func(error), send func(done func(error)) error) {
	if m.refusing.Load() {
		done(engine.ErrFollowing)
		return
	}
	err := send(func(err error) {
		if errors.Is(err, consensus.ErrNotLeader) {
			err = engine.ErrFollowing
		}
		done(err)
	})
	if err == nil {
		return
	}
	m.refusing.Store(true)
	if !errors.Is(err, consensus.ErrNotLeader) { // the group still leads, and will not ask the engine to resign
		m.logger.Error("Write cannot be replicated; reloading the stream", "error", err)
		m.role.restart()
	}
	done(fmt.Errorf("%w: %w", engine.ErrFollowing, err))
}

// Probe implements engine.Replicator. The group recovers from a failed write by itself.
func (m *machine) Probe(noOp storage.Op) {
	_ = m.group.SubmitLocal(&storage.Batch{Durability: storage.Deferred, Ops: []storage.Op{noOp}}, func(error) {})
}

// Ask implements engine.Replicator.
func (m *machine) Ask(ctx context.Context, request []byte) ([]byte, error) {
	peer, err := m.group.Peer()
	if err != nil {
		return nil, err
	}
	return peer.Fetch(ctx, request)
}

// others implements engine.ReplicaOptions.Others.
func (m *machine) others() (fetches []func(context.Context, []byte) ([]byte, error)) {
	for _, other := range m.group.Others() {
		fetches = append(fetches, other.Fetch)
	}
	return fetches
}

// Follow implements consensus.Machine.
func (m *machine) Follow(ops []storage.Op) error {
	invariant.Check(!m.role.leading(), "a step of another leader arrives while the engine leads")
	m.noteUsable()
	private, written, err := m.engine.Follow(ops)
	if err != nil {
		return err
	}
	if err := m.group.SubmitLocal(&storage.Batch{Durability: storage.Deferred, Ops: private}, written); err != nil {
		written(err)
		return err
	}
	if slices.ContainsFunc(ops, isDocumentOp) {
		m.role.noteChange()
	}
	return nil
}

func isDocumentOp(op storage.Op) bool { return op.Kind == storage.Put || op.Kind == storage.Delete }

// Lead implements consensus.Machine.
func (m *machine) Lead() {
	m.noteUsable()
	m.role.lead()
}

// noteUsable ends the state of a replica that was restored in place, once the group has accepted that.
func (m *machine) noteUsable() {
	if m.damaged.Load() {
		m.damaged.Store(false)
	}
}

// Resign implements consensus.Machine.
func (m *machine) Resign(ctx context.Context) error { return m.role.resign(ctx) }

// Reload implements consensus.Machine.
func (m *machine) Reload(ctx context.Context) error {
	defer m.role.noteChange()
	reload := m.engine.Reload
	if m.group.Status().CatchingUp { // only a rescue loads such a replica, since there is no better one
		reload = m.engine.Salvage
	}
	err := reload(ctx)
	m.damaged.Store(err != nil)
	return err
}

// Restore implements consensus.Repairer.
func (m *machine) Restore(ctx context.Context) error {
	if !m.damaged.Load() {
		return consensus.ErrIncomplete
	}
	err := m.engine.Restore(ctx)
	if isOutage(err) {
		err = m.engine.Reload(ctx)
	}
	if err != nil {
		return err
	}
	m.role.noteChange()
	return nil
}

// isOutage reports whether a replica could not be loaded for a reason that may pass without a repair.
func isOutage(err error) bool {
	_, damaged := errors.AsType[*storage.DamageError](err)
	return !damaged && errors.Is(err, engine.ErrIncomplete) && errors.Is(err, engine.ErrUnavailable)
}

// Scrub implements consensus.Repairer.
func (m *machine) Scrub(ctx context.Context) error {
	if err := m.engine.Scrub(ctx); err != nil {
		return err
	}
	err := m.engine.ScrubState(ctx)
	damage, damaged := errors.AsType[*storage.DamageError](err)
	if _, noPeer := m.group.Peer(); damaged && damage.Key != nil && noPeer == nil { // only a copy repairs a document
		m.resync(err)
	}
	return err
}

// Measure implements consensus.Repairer.
func (m *machine) Measure(ctx context.Context, unapplied consensus.Steps, partial bool) (consensus.Extent, error) {
	stored, logged, err := m.engine.LastSequences(ctx, unapplied, partial)
	return consensus.Extent{Stored: stored, Logged: logged}, err
}

// KeepPartial implements consensus.Repairer.
func (m *machine) KeepPartial(ctx context.Context, unapplied consensus.Steps) (err error) {
	defer m.role.noteChange()
	settings, config := m.options.Settings, m.options.Config
	if m.options.Latest != nil { // earlier limits could remove messages
		settings, config, err = m.options.Latest()
		if err != nil {
			return err
		}
	}
	return m.engine.KeepPartial(ctx, settings, config, unapplied)
}

// resync makes a replica catch up that cannot use what it has loaded.
func (m *machine) resync(cause error) {
	m.logger.Error("Replica cannot be used and catches up from another server", "error", cause)
	m.damaged.Store(true)
	m.group.ReportUnloaded()
}

// CatchUp implements consensus.Machine.
func (m *machine) CatchUp(ctx context.Context, source consensus.Source) error {
	defer m.role.noteChange()
	if err := m.keepForked(ctx, source); err != nil {
		return err
	}
	if m.damaged.Load() {
		source = sameHistory{source}
	}
	if source.Diverged() && m.group.Status().Applied > 0 { // the source can still repair its messages from these
		if err := m.engine.CheckReplaceable(ctx, source.Inspect); err != nil {
			return err
		}
	}
	err := m.engine.CatchUp(ctx, source)
	if err == nil {
		m.damaged.Store(false)
	}
	return err
}

// keepForked saves the messages that only this replica may have, before a copy overwrites them.
func (m *machine) keepForked(ctx context.Context, source consensus.Source) error {
	o := &m.options
	survivor := fork.Survivor{Fetch: source.Inspect, Relation: fork.SameHistory, Config: o.Config}
	if status := m.group.Status(); status.Forked {
		survivor.Relation = fork.OtherHistory
	} else if status.Applied == 0 && source.Diverged() {
		survivor.Relation = fork.Unknown
	}
	local := fork.Copy{ID: o.ID, Name: o.Name, Store: o.Settings.Store}
	if !source.Diverged() { // or else the log is already the survivor's
		local.Logged = consensus.UnappliedOf(ctx, o.ID)
	}
	return fork.ServiceOf(o.Engine).Keep(ctx, local, survivor)
}

// keepLogged implements consensus.GroupOptions.KeepLogged.
func (m *machine) keepLogged(ctx context.Context, unapplied consensus.Steps) error {
	return fork.ServiceOf(m.options.Engine).StoreLogged(ctx, m.options.ID, unapplied)
}

// sameHistory lets a copy keep the local messages. The engine still discards them if the newest one differs.
type sameHistory struct{ consensus.Source }

func (sameHistory) Diverged() bool { return false }

// Serve implements consensus.Machine.
func (m *machine) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return m.engine.Answer(ctx, request)
}
