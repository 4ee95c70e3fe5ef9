package enginetest

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkpointLog is the last byte of the ID of the log that each replica writes for itself.
const checkpointLog = 4

// followAll feeds the history of each stream to a follower. A stream that has moved, or whose store has lost some of
// it, is left out: a leader replicates neither.
func followAll(lived []*engine.Stream, logs map[string]*commands) error {
	for _, s := range lived {
		log := logs[s.Settings().Store]
		if log == nil || fleeting(s) {
			continue
		}
		if h, ok := log.historyOf(s.ID()); ok {
			if err := h.follow(s); err != nil {
				return fmt.Errorf("%w: follower of stream %q: %w", ErrDiffers, s.Name().Stream, err)
			}
		}
	}
	return nil
}

// history is the part of a command log that concerns one stream.
type history struct {
	initial [][]storage.Op // create the stream, or restate what the store held when the log began
	steps   [][]storage.Op // as a leader would replicate them
}

func (c *commands) historyOf(id [15]byte) (h history, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	digits := hex.AppendEncode(nil, id[:])
	foreign := func(op storage.Op) bool {
		if key := op.Document.Key; len(key) > 0 {
			return len(key) < 2 || !bytes.HasPrefix(key[2:], digits)
		}
		return [15]byte(op.Log[:15]) != id || op.Log[15] == checkpointLog
	}
	for i := range c.batches {
		ops := slices.DeleteFunc(slices.Clone(c.batches[i].Ops), foreign)
		initial := c.batches[i].Epoch == 0 || len(h.initial) == 0
		for k := range ops {
			switch key := ops[k].Document.Key; {
			case bytes.HasPrefix(key, []byte("m/")), !initial && ops[k].Kind == storage.Create,
				ops[k].Kind == storage.TruncateAfter:
				return h, false
			case !initial && bytes.HasPrefix(key, []byte("s/")):
				ops[k].Document.Key = append([]byte("r/"), digits...)
			}
		}
		if len(ops) > 0 && initial {
			h.initial = append(h.initial, ops)
		} else if len(ops) > 0 {
			h.steps = append(h.steps, ops)
		}
	}
	return h, len(h.initial) > 0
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
		if err := w.Follow(r, ops); err != nil {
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
