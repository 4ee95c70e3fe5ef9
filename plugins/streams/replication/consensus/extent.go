package consensus

import (
	"context"
	"iter"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// measureTimeout limits the reading of an Extent.
	measureTimeout = 4 * time.Second
	// measuredEntries is how many entries that are not applied count towards it.
	measuredEntries = 1 << 14
)

// Extent says how far a replica's data reaches.
type Extent = recovery.Extent

// Steps yields the operations of steps in order. It ends after an error.
type Steps = iter.Seq2[[]storage.Op, error]

func encodeExtent(e *Extent) []byte { return encoder(nil).byte(format).uint(e.Stored).uint(e.Logged) }

// decodeExtent returns nil for an empty answer.
func decodeExtent(data []byte) *Extent {
	d := newDecoder(data)
	e := &Extent{Stored: d.uint(), Logged: d.uint()}
	if d.err != nil {
		return nil
	}
	return e
}

// measure returns the replica's extent, which is nil without a Repairer.
func (g *Group) measure() (*Extent, error) {
	if g.options.Repairer == nil || mistake.IgnoresPartialCopy.Planted() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(g.ctx, measureTimeout)
	defer cancel()
	g.mu.Lock()
	started := g.started
	g.mu.Unlock()
	if !started {
		return nil, ErrIncomplete
	}
	at := g.currentPosition()
	extent, err := g.options.Repairer.Measure(ctx, g.unapplied(ctx, at, at.index+measuredEntries), at.partial())
	if err != nil {
		return nil, err
	}
	return &extent, nil
}

// unapplied returns the steps that the log holds after a position up to an index, and that Group.apply would not skip.
func (g *Group) unapplied(ctx context.Context, from position, end uint64) Steps {
	return func(yield func([]storage.Op, error) bool) {
		log, at := g.disk.Load().log, from
		first, last, _ := log.extent()
		for index := max(first, at.index+1); index <= min(last, end); index++ {
			steps, err := g.readSteps(ctx, log, index, &at)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, ops := range steps {
				if !yield(ops, nil) {
					return
				}
			}
		}
	}
}

// readSteps returns the steps of an entry if it continues the leader epoch of at, which it advances.
func (g *Group) readSteps(ctx context.Context, log *raftLog, index uint64, at *position) ([][]storage.Op, error) {
	var e raft.Log
	if err := log.GetLog(index, &e); err != nil || e.Type != raft.LogCommand {
		return nil, err
	}
	if _, err := log.fill(ctx, []*raft.Log{&e}, applyBytes); err != nil {
		return nil, err
	}
	return at.stepsOf(g.id, &e)
}

// stepsOf returns the steps of a command if it continues the position's leader epoch, which it advances.
func (p *position) stepsOf(id GroupID, e *raft.Log) ([][]storage.Op, error) {
	decoded, err := decodeEntry(id, e.Data)
	switch {
	case err != nil:
		return nil, err
	case decoded.leaderEpoch == 0:
		p.leaderEpoch = e.Index
		p.number = 0
	case decoded.leaderEpoch == p.leaderEpoch && decoded.number == p.number+1:
		p.number++
		return decoded.steps, nil
	}
	return nil, nil
}
