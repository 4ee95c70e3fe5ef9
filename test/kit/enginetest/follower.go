package enginetest

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkpointLog is the last byte of the ID of the log that each replica writes for itself.
const checkpointLog = 4

// followAll feeds the history of each stream to a follower. A stream that has moved, or whose store has lost some of
// it, is left out: a leader replicates neither.
func followAll(lived []*engine.Stream, logs map[string]*commands) error {
	byStore := make(map[string]map[streamID]*history)
	for name, log := range logs {
		byStore[name] = log.histories()
	}
	for _, s := range lived {
		h := byStore[s.Settings().Store][s.ID()]
		if h == nil || h.unreplicated || fleeting(s) {
			continue
		}
		if err := h.follow(s); err != nil {
			return fmt.Errorf("%w: follower of stream %q: %w", ErrDiffers, s.Name().Stream, err)
		}
	}
	return nil
}

type streamID = [15]byte

// history is the part of a command log that concerns one stream.
type history struct {
	initial      [][]storage.Op // lead to the plain stream: its creation, what the store held, or its time as a replica
	steps        [][]storage.Op // what the plain stream has written since
	unreplicated bool           // it has an operation that no leader replicates
}

// histories splits the command log by stream, in one pass.
func (c *commands) histories() map[streamID]*history {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[streamID]*history)
	for _, batch := range c.batches {
		parts := make(map[streamID][]storage.Op)
		for _, op := range batch.Ops {
			if id, ok := streamOf(op); ok {
				parts[id] = append(parts[id], op)
			}
		}
		for id, ops := range parts {
			if all[id] == nil {
				all[id] = new(history)
			}
			all[id].add(batch.Epoch, ops)
		}
	}
	return all
}

// streamOf returns the stream whose replicated state an operation changes.
func streamOf(op storage.Op) (id streamID, ok bool) {
	key := op.Document.Key
	if len(key) == 0 {
		return streamID(op.Log[:len(id)]), op.Log[len(id)] != checkpointLog
	}
	const start = len("s/")
	end := start + hex.EncodedLen(len(id))
	if len(key) < end {
		return id, false
	}
	_, err := hex.Decode(id[:], key[start:end])
	return id, err == nil
}

// add appends the stream's part of one batch.
func (h *history) add(epoch uint64, ops []storage.Op) {
	initial := epoch == 0 || len(h.initial) == 0
	if slices.ContainsFunc(ops, endsReplication) {
		// The batches so far are those of a replica, with its Raft log and its copies. No leader replicates them.
		*h = history{initial: slices.Concat(h.initial, h.steps, [][]storage.Op{ops})}
		return
	}
	for _, op := range ops {
		isMove := bytes.HasPrefix(op.Document.Key, []byte("m/"))
		if isMove || !initial && op.Kind == storage.Create || op.Kind == storage.TruncateAfter {
			h.unreplicated = true
		}
	}
	if initial {
		h.initial = append(h.initial, ops)
	} else {
		h.steps = append(h.steps, ops)
	}
}

// endsReplication reports whether an operation deletes the document of a replica, as when that becomes a plain stream.
func endsReplication(op storage.Op) bool {
	return op.Kind == storage.Delete && bytes.HasPrefix(op.Document.Key, []byte("r/"))
}

// asReplicated returns a step of a plain stream as a leader would replicate it.
func asReplicated(id streamID, step []storage.Op) []storage.Op {
	ops := slices.Clone(step)
	for k := range ops {
		if bytes.HasPrefix(ops[k].Document.Key, []byte("s/")) {
			ops[k].Document.Key = hex.AppendEncode([]byte("r/"), id[:])
		}
	}
	return ops
}

// follow applies the history to a follower, which must end with the digest of the stream that wrote it.
func (h *history) follow(lived *engine.Stream) (err error) {
	ctx, id := context.Background(), lived.ID()
	stores := replayed{Shelf: make(Shelf)}
	if err := stores.add("follower", new(commands)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	e, err := engine.Open(ctx, engine.Options{Stores: stores.Shelf})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(ctx)) }()
	w := NewWriter(stores.Shelf["follower"])
	for _, ops := range h.initial {
		if err := w.Write(ops); err != nil {
			return err
		}
	}
	r, err := e.Attach(ctx, engine.ReplicaOptions{
		ID: id, Name: lived.Name(), Created: lived.Created(), Settings: engine.Settings{Store: "follower"},
		Frontend: silent{}, Replicator: cutOff{},
	})
	if err != nil {
		return err
	}
	promoteAt := (int(id[0])<<8 | int(id[1])) % (len(h.steps) + 1) // the ID is random
	for i, ops := range h.steps {
		if i == promoteAt {
			if err := promoteAndResign(ctx, r); err != nil {
				return fmt.Errorf("before step %d: %w", i, err)
			}
		}
		if err := w.Follow(r, asReplicated(id, ops)); err != nil {
			return fmt.Errorf("step %d: %w", i, err)
		}
	}
	if got, want := promotedDigest(ctx, r), lived.Digest(); got != want {
		return fmt.Errorf("it has the digest %s, want %s", got, want)
	}
	return nil
}

// promotedDigest returns the digest that a follower has once it leads, or the text of an error.
func promotedDigest(ctx context.Context, r *engine.Replica) string {
	if err := r.Lead(); err != nil {
		return err.Error()
	}
	digest := r.Stream().Digest()
	if err := r.Resign(ctx); err != nil {
		return err.Error()
	}
	return digest
}

// promoteAndResign checks that a follower leads with the same state as one that was just loaded from the store, and
// that a leadership which commits nothing leaves no trace.
func promoteAndResign(ctx context.Context, r *engine.Replica) error {
	following := r.Stream().Digest()
	warm := promotedDigest(ctx, r)
	if resigned := r.Stream().Digest(); resigned != following {
		return fmt.Errorf("it has the digest %s after resigning, and had %s before leading", resigned, following)
	}
	if err := r.Reload(ctx); err != nil {
		return err
	}
	if cold := promotedDigest(ctx, r); cold != warm {
		return fmt.Errorf("it leads with the digest %s, but with %s after a reload", warm, cold)
	}
	return nil
}

// Writer does for a replica what a consensus group does: it writes committed batches to the store.
type Writer struct {
	session storage.Store
	batch   storage.Batch
}

// NewWriter returns a writer with a session of its own. It is not safe for concurrent use.
func NewWriter(s *Store) *Writer {
	session, opening := s.Session()
	return &Writer{session, storage.Batch{Epoch: opening.Epoch, Durability: storage.Deferred}}
}

// Write writes one batch, and returns when it is readable.
func (w *Writer) Write(ops []storage.Op) error {
	done := make(chan error, 1)
	w.batch.Number, w.batch.Ops = w.batch.Number+1, clone(&storage.Batch{Ops: ops}).Ops
	if err := w.session.Submit(&w.batch, func(err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}

// Follow applies a leader's batch to a follower and to its store.
func (w *Writer) Follow(r *engine.Replica, ops []storage.Op) error {
	private, written, err := r.Follow(ops)
	if err != nil {
		return err
	}
	err = w.Write(slices.Concat(ops, private))
	written(err)
	return err
}

// cutOff is the replicator of a replica that reaches no other.
type cutOff struct{}

var errCutOff = errors.New("no other replica is reachable")

func (cutOff) Propose(_, _ []storage.Op, done func(error)) { done(errCutOff) }

func (cutOff) Probe(storage.Op) {}

func (cutOff) Ask(context.Context, []byte) ([]byte, error) { return nil, errCutOff }

// silent is the frontend of a stream without clients.
type silent struct{ engine.Frontend }

func (silent) Shrunk(int64) {}
