package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Replicator connects a replica to the other replicas of its stream.
type Replicator interface {
	// Propose replicates the operations of a write batch, and then writes them to the local store together with the
	// private ones. It is called with the stream locked and must not block. It calls done when they are committed and
	// readable, or with an error, which wraps ErrFollowing if they are certain never to be committed. After an error no
	// later proposal may be committed, and Replica.Resign must follow.
	Propose(ops, private []storage.Op, done func(error))
	// Probe writes an operation that changes nothing to the local store. If the store has lost earlier batches, that
	// fails, and Replica.Reload must follow.
	Probe(noOp storage.Op)
	// Ask sends a request to Replica.Answer on another server, and returns the response. A follower asks the leader.
	Ask(ctx context.Context, request []byte) ([]byte, error)
}

// ReplicaOptions describes the replica that Attach returns.
type ReplicaOptions struct {
	ID      [15]byte
	Name    Name
	Created time.Time
	// Settings.Store names the local store. The other settings and Config only initialize a new replica.
	Settings Settings
	Config   []byte
	// Founder makes a new replica start as an empty stream. Otherwise it starts incomplete.
	Founder bool
	// Obsolete is set for a copy that is attached only to be deleted. Its end does not become a high-water mark.
	Obsolete bool

	Frontend   Frontend // is not called before Attach returns
	Replicator Replicator
	// CheckInterval is the longest time between a change and the next comparison of the replicas; default: 10 s.
	CheckInterval time.Duration
	// Others, if set, replaces Replicator.Ask for repairs. It returns a new list with a function like Ask for each
	// other replica of the same history, even if that one is behind, incomplete or offline. A server that has no
	// replica yet responds with nil. Messages are lost once all have responded without them.
	Others func() []func(ctx context.Context, request []byte) ([]byte, error)
	// Whole, if set, reports whether the replica has followed all batches that its last copy may already include. It is
	// called with the stream locked.
	Whole func() bool
	// Confirm, if set, replaces Replicator.Propose for a batch without operations. It calls done with nil once the
	// replica is known to have led at some time after the call, perhaps before earlier proposals are done. The other
	// rules of Propose apply, but later proposals may be committed after an error unless that wraps ErrFollowing.
	Confirm func(done func(error))
	// Leased, if set, reports whether the replica is known to lead now. Messages that store nothing are then answered
	// without Confirm. It is called with the stream locked.
	Leased func() bool
}

// Replica controls the role of a replicated stream on this server. It starts as a follower. AnnounceLimits, Answer,
// Incomplete, Repair, Repairs, RequestCheck, Scrub and Start are safe for concurrent use; the other methods must be
// called one at a time. Internal use: only the server's replication needs it.
type Replica struct {
	overhead int // Settings.Overhead, which the stream lacks until it is loaded

	stream     *Stream
	replicator Replicator
	local      *storeio.Local         // writes that bypass replication
	ownLimits  storage.Limits         // of the local store
	others     func() []catchup.Call  // see ReplicaOptions.Others
	confirm    func(done func(error)) // see ReplicaOptions.Confirm
	leased     func() bool            // see ReplicaOptions.Leased
	obsolete   bool                   // see ReplicaOptions.Obsolete
	copyBytes  int                    // bounds one write of a copy or a repair
	damage     damageSet
	repairs    atomic.Uint64                // see Repairs
	onlyCopy   atomic.Bool                  // Attach is loading a stream that was not replicated so far
	source     atomic.Pointer[catchup.Call] // of the running CatchUp
	move       atomic.Pointer[ReplicaMove]  // the one that is copying the messages, if any

	// Guarded by Stream.mu.
	divergence divergence
	cause      error                // why the replica is incomplete
	generation uint64               // random; changes whenever the stream is loaded
	consumers  map[uint64]*Consumer // by ID; only on a follower
	checker    stateChecker
}

// divergence says how much of a follower's memory differs from the committed state.
type divergence uint8

const (
	inSync         divergence = iota
	consumersAhead            // the consumers have changes that were never submitted, and must be reloaded
	contentsAhead             // everything must be reloaded
	incomplete                // the store is wrong too, so only CatchUp helps
)

// maxReplicatedBatchBytes bounds the messages in one write batch of a replica, so that one stream cannot hold up a
// connection between servers for long.
const maxReplicatedBatchBytes = 1 << 20

// StoredReplica identifies a replica in a store.
type StoredReplica struct {
	ID    [15]byte
	Name  Name
	Store string
}

// Replicas lists the replicas in the stores, attached or not, in no particular order. Open does not load them.
func (e *Engine) Replicas() []StoredReplica {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.storedReplicas))
}

// Attach loads a replica as a follower, and creates it if the store does not have it. A stream with the same ID that is
// not replicated yet is closed and becomes the replica, without its volatile consumers.
func (e *Engine) Attach(ctx context.Context, o ReplicaOptions) (*Replica, error) {
	s := newStream(e, o.ID, o.Name, o.Created)
	r := &Replica{
		stream: s, replicator: o.Replicator, others: o.Others, confirm: o.Confirm, leased: o.Leased,
		obsolete: o.Obsolete, divergence: contentsAhead, overhead: o.Settings.Overhead,
	}
	r.checker.stream = s
	r.checker.interval = cmp.Or(o.CheckInterval, defaultCheckInterval)
	r.checker.whole = o.Whole
	s.replica = r
	s.frontend = o.Frontend
	arrived, err := e.arrivals.begin(s, o.Settings.Store)
	if err != nil {
		return nil, err
	}
	defer arrived()
	if err := e.closeUnreplicated(ctx, &o); err != nil {
		return nil, fmt.Errorf("replicating stream %q: %w", o.Name.Stream, err)
	}
	if err := s.store.open(ctx, s, o.Settings.Store); err != nil {
		return nil, err
	}
	writable := s.stopped == nil
	s.stopped = ErrFollowing
	r.local = storeio.NewLocal(s.store.Session)
	r.ownLimits = replicable(s.store.limits)
	r.applyLimitsLocked()
	r.copyBytes = s.store.batchBytes
	s.store.Store = replicaStore{s.store.Store, r}
	err = r.prepare(ctx, &o)
	if err == nil { // so that the catalogue tells replicas from only copies if the store cannot be opened
		err = e.stores.Place(s.id.Log(layout.Raft), s.store.name, "")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("attaching stream %q: %w", o.Name.Stream, err), s.store.close(ctx))
	}
	err = r.load(ctx)
	r.onlyCopy.Store(false)
	if errors.Is(err, storage.ErrRemote) { // that is no damage, so the replica must not be copied again
		return nil, errors.Join(fmt.Errorf("attaching stream %q: %w", o.Name.Stream, err), s.store.close(ctx))
	}
	if err == nil && (r.lacksExtents() || writable && r.holdsUpUploads()) { // Incomplete reports a failure of either
		_ = r.writeCheckpoints(ctx)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.replicas[s.id] = r
	e.storedReplicas[s.id] = StoredReplica{s.id, s.name, s.store.name}
	return r, nil
}

// closeUnreplicated closes the stream that is about to become a replica, if there is one.
func (e *Engine) closeUnreplicated(ctx context.Context, o *ReplicaOptions) error {
	e.mu.Lock()
	s, attached := e.streams[o.ID], e.replicas[o.ID] != nil
	e.mu.Unlock()
	if attached {
		return errors.New("it is attached already")
	}
	if s == nil {
		return nil
	}
	s.mu.Lock()
	err := s.stopped
	if errors.Is(err, ErrStopped) && s.frontend == nil { // so that a later attempt succeeds
		s.recovery.ensureLocked()
	}
	if err == nil && (s.mover.running || s.store.name != o.Settings.Store) {
		err = fmt.Errorf("it is not, or will not stay, in the store %q", o.Settings.Store)
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	e.mu.Lock()
	delete(e.streams, s.id)
	e.mu.Unlock()
	return errors.Join(s.writer.close(ctx), s.release(ctx))
}

// release frees the caches and the session of a closed stream.
func (s *Stream) release(ctx context.Context) error {
	s.mu.Lock()
	for _, c := range s.consumers.byName {
		c.closeLocked()
	}
	s.reader.tail.Clear()
	s.reader.dropValuesLocked()
	s.index.Evict()
	s.engine.wheel.Stop(&s.expirer.timer)
	s.engine.wheel.Stop(&s.trimmer.timer)
	s.mu.Unlock()
	return s.store.close(ctx)
}

// prepare makes sure that the store has the replica's document.
func (r *Replica) prepare(ctx context.Context, o *ReplicaOptions) error {
	s := r.stream
	var damage *storage.DamageError
	if d, err := storeio.Document(ctx, &s.store, s.id.ReplicaKey()); d != nil || errors.As(err, &damage) {
		return nil
	} else if err != nil {
		return err
	}
	if d, err := storeio.Document(ctx, &s.store, s.id.StreamKey()); err != nil {
		return err
	} else if d != nil {
		r.onlyCopy.Store(true)
		return r.local.Apply(ctx, storeio.DeleteDocument(d.Key),
			storeio.PutDocument(s.id.ReplicaKey(), d.Value, d.Revision))
	}
	settings := o.Settings
	settings.Created = time.Time{}
	first := max(settings.FirstSequence, 1)
	if err := cmp.Or(checkSequence(first), s.checkSettingsLocked(settings, o.Config)); err != nil {
		return err
	}
	ops, err := r.missingLogOps(ctx)
	if err != nil {
		return err
	}
	return r.local.Apply(ctx, append(ops, storeio.TruncateBefore(s.id.Log(layout.Messages), first),
		r.initialDocumentOp(settings, o.Config, !o.Founder))...)
}

// initialRevision is the revision of a document that a replica has written by itself.
const initialRevision = 1

func (r *Replica) initialDocumentOp(settings Settings, config []byte, incomplete bool) storage.Op {
	s := r.stream
	value, _ := json.Marshal(streamDocument{ // prepare has checked these values
		Name: s.name, Created: s.created, Settings: settings, Config: config, Incomplete: incomplete,
	})
	return storeio.PutDocument(s.id.ReplicaKey(), value, initialRevision)
}

// missingLogOps enters the logs that the store lacks in the catalogue, and returns the operations that create them.
func (r *Replica) missingLogOps(ctx context.Context) (ops []storage.Op, err error) {
	s := r.stream
	for _, log := range layout.RequiredLogs {
		if _, err = s.store.logState(ctx, s, log); errors.Is(err, storage.ErrNoLog) {
			ops = append(ops, s.createLogOps(log)...)
			err = s.place(log, s.store.name)
		}
		if err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// Stream returns the replicated stream. On a follower it can only be read.
func (r *Replica) Stream() *Stream { return r.stream }

// Incomplete returns the reason why the replica needs CatchUp, or nil.
func (r *Replica) Incomplete() error {
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	if r.divergence == incomplete {
		return r.cause
	}
	return nil
}

// failLocked marks the replica as incomplete, and returns the cause wrapped in ErrIncomplete.
func (r *Replica) failLocked(cause error) error {
	if !errors.Is(cause, ErrIncomplete) {
		cause = fmt.Errorf("%w: %w", ErrIncomplete, cause)
	}
	r.divergence = incomplete
	r.cause = cause
	return cause
}

// Detach closes the replica and leaves it in its store. All proposals and followed batches must have been completed.
func (r *Replica) Detach(ctx context.Context) error {
	return r.detach(ctx, func() error { return nil })
}

// detach closes the stream, and calls write before it ends the store's session.
func (r *Replica) detach(ctx context.Context, write func() error) error {
	s, e := r.stream, r.stream.engine
	s.mu.Lock()
	closed := s.stopped == ErrClosed
	r.stopLocked()
	s.stopped = ErrClosed
	e.wheel.Stop(&r.checker.timer)
	s.mu.Unlock()
	if closed {
		return ErrClosed
	}
	err := s.writer.drain(ctx)
	s.saveMark()
	if err == nil {
		err = write()
	}
	e.mu.Lock()
	delete(e.replicas, s.id)
	e.mu.Unlock()
	return errors.Join(err, s.release(ctx))
}

// Delete is Detach, but also deletes the replica from its store. Other replicas are not affected.
func (r *Replica) Delete(ctx context.Context) error {
	s := r.stream
	return r.detach(ctx, func() error {
		if err := r.local.Do(ctx, func(w *storeio.Session) error { return w.Discard(ctx, s.id) }); err != nil {
			return fmt.Errorf("deleting stream %q: %w", s.name.Stream, err)
		}
		s.engine.unlistReplica(s.id)
		return s.engine.forget(s.id)
	})
}

func (e *Engine) unlistReplica(id layout.StreamID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.storedReplicas, id)
}

// Localize is Detach, but turns the replica into a stream that is not replicated. The result must be adopted.
// After a failure, Engine.Replicas still lists the data, and it can be attached again.
func (r *Replica) Localize(ctx context.Context) (*Stream, error) {
	s, e := r.stream, r.stream.engine
	if err := r.Incomplete(); err != nil {
		return nil, err
	}
	var d *storage.Document
	err := r.detach(ctx, func() (err error) {
		d, err = storeio.Document(ctx, &s.store, s.id.ReplicaKey())
		if d == nil {
			return cmp.Or(err, ErrIncomplete)
		}
		if err := clearDestination(d); err != nil {
			return err
		}
		return r.local.Apply(ctx, storeio.DeleteDocument(d.Key), storeio.DeleteDocument(s.id.CheckKey()),
			storeio.PutDocument(s.id.StreamKey(), d.Value, d.Revision))
	})
	if err != nil {
		return nil, fmt.Errorf("ending the replication of stream %q: %w", s.name.Stream, err)
	}
	if err := e.stores.Forget(s.id.Log(layout.Raft)); err != nil {
		s.logger().Warn("Failed to remove the stream's Raft log from the catalogue", "error", err)
	}
	local, err := e.loadStream(ctx, s.id, s.store.name, d)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.storedReplicas, s.id)
	e.streams[s.id] = local
	return local, nil
}
