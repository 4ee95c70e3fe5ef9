package consensus

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/sdk/storage"
)

// Stored is the Raft state of a replica that is not open.
type Stored struct {
	Lineage uint64
	Forked  bool // see Status.Forked
	// State has no server and no extent.
	State ReplicaState
	// Unapplied reads the steps that a rescue would apply.
	Unapplied Steps
}

// ReadStored reads a group's Raft state from a store, and changes nothing. A damaged log counts up to the damage.
func ReadStored(ctx context.Context, store storage.Reader, id GroupID) (Stored, error) {
	prefix := documentPrefix + id.String()
	v, _, voteErr := readDocument(ctx, store, []byte(prefix+"/vote"), decodeVote)
	at, _, positionErr := readDocument(ctx, store, []byte(prefix+"/position"), decodePosition)
	if v == nil || at == nil {
		none := func(func([]storage.Op, error) bool) {}
		return Stored{State: ReplicaState{LastTerm: 1}, Unapplied: none}, errors.Join(voteErr, positionErr)
	}
	s := Stored{Lineage: v.lineage, Forked: v.isForked(at), State: at.state.Describe("", at.index)}
	s.State.Generation = v.generation
	s.State.LastIndex = at.index
	s.State.LastTerm = at.term
	s.Unapplied = storedSteps(ctx, store, id, *at)
	err := eachStoredEntry(ctx, store, id, at.index, func(e *raft.Log) error {
		s.State.LastIndex = e.Index
		s.State.LastTerm = e.Term
		return nil
	})
	return s, err
}

// UnappliedOf returns a function that reads Stored.Unapplied when it is needed.
func UnappliedOf(ctx context.Context, id GroupID) func(storage.Reader) Steps {
	return func(store storage.Reader) Steps {
		stored, err := ReadStored(ctx, store, id)
		if err != nil {
			return func(yield func([]storage.Op, error) bool) { yield(nil, err) }
		}
		return stored.Unapplied
	}
}

// errEnough ends the reading of a stored log.
var errEnough = errors.New("no further entry is needed")

func storedSteps(ctx context.Context, store storage.Reader, id GroupID, from position) Steps {
	return func(yield func([]storage.Op, error) bool) {
		at := from
		err := eachStoredEntry(ctx, store, id, at.index, func(e *raft.Log) error {
			if e.Type != raft.LogCommand {
				return nil
			}
			steps, err := at.stepsOf(id, e)
			for _, ops := range steps {
				if !yield(ops, nil) {
					return errEnough
				}
			}
			return err
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(nil, err)
		}
	}
}

// eachStoredEntry visits the entries that follow an index without a gap. Their data is valid only during the visit.
func eachStoredEntry(
	ctx context.Context, store storage.Reader, id GroupID, after uint64, visit func(*raft.Log) error,
) error {
	log := storage.LogID(append(id[:], raftLogNumber))
	err := storage.EachRecord(ctx, store, log, storage.Range{First: after + 1}, func(page []storage.Record) error {
		for i := range page {
			r := &page[i]
			if r.Seq != after+1 || len(r.Subject) != 1 {
				return errMalformed
			}
			after++
			e := raft.Log{Index: r.Seq, Term: uint64(r.Time)}
			if err := importEntry(&e, r.Subject[0], r.Payload); err != nil {
				return err
			}
			if err := visit(&e); err != nil {
				return err
			}
		}
		return nil
	})
	if isDamage(err) || errors.Is(err, storage.ErrNoLog) {
		return nil
	}
	return err
}
