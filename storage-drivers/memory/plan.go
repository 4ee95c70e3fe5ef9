package memory

import (
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// plan checks a batch before any of it is applied. It tracks the effects of the batch's earlier operations.
type plan struct {
	logs      map[storage.LogID]planned
	revisions map[string]uint64
	needs     int64 // bytes of memory
}

// planned is the state of a log after the operations so far.
type planned struct {
	exists  bool
	last    uint64
	pending int // bytes of appended records
}

// check returns an error if a batch is invalid or does not fit.
func (p *plan) check(s *store, b *storage.Batch) error {
	if err := b.Refusal(s.limits); err != nil {
		return err
	}
	if p.logs == nil {
		p.logs, p.revisions = make(map[storage.LogID]planned), make(map[string]uint64)
	}
	clear(p.logs)
	clear(p.revisions)
	p.needs = 0
	for i := range b.Ops {
		if err := p.operate(s, &b.Ops[i]); err != nil {
			return b.Refuse(i, err)
		}
	}
	if s.limit > 0 && p.needs > 0 && s.memory+p.needs > s.limit {
		return fmt.Errorf("%w: %d bytes of %d are taken, %d more are needed",
			storage.ErrFull, s.memory, s.limit, p.needs)
	}
	return nil
}

func (p *plan) operate(s *store, op *storage.Op) error {
	if op.Kind == storage.Put || op.Kind == storage.Delete {
		return p.document(s, op)
	}
	l := s.logs[op.Log]
	state, changed := p.logs[op.Log]
	if !changed && l != nil {
		state = planned{exists: true, last: l.last}
	}
	if state.exists == (op.Kind == storage.Create) {
		if state.exists {
			return storage.ErrLogExists
		}
		return storage.ErrNoLog
	}
	switch op.Kind {
	case storage.Create:
		state = planned{exists: true}
		p.needs += logOverhead + int64(len(op.Label))
	case storage.Drop:
		state = planned{}
	case storage.Append:
		if first := op.Records[0].Seq; first <= state.last {
			return fmt.Errorf("%w: %d, the last is %d", storage.ErrSequence, first, state.last)
		}
		state.last = op.Records[len(op.Records)-1].Seq
		if s.limit > 0 {
			p.append(l, &state, op.Records)
		}
	case storage.Repair: // nothing to repair in memory
		if last := op.Records[len(op.Records)-1].Seq; last > state.last {
			return fmt.Errorf("%w: %d was never there", storage.ErrSequence, last)
		}
	case storage.TruncateBefore:
		if op.Seq > 0 {
			state.last = max(state.last, op.Seq-1)
		}
	case storage.TruncateAfter:
		state.last = min(state.last, op.Seq)
	}
	p.logs[op.Log] = state
	return nil
}

// append adds the memory that records need.
func (p *plan) append(l *log, state *planned, records []storage.Record) {
	if l == nil {
		l = new(log)
	}
	before := l.room(state.pending)
	for i := range records {
		state.pending += need(&records[i])
	}
	p.needs += l.room(state.pending) - before
}

func (p *plan) document(s *store, op *storage.Op) error {
	key := string(op.Document.Key)
	if op.Conditional {
		revision, changed := p.revisions[key]
		if d, found := s.documents.Get(key); !changed && found {
			revision = d.Revision
		}
		if revision != op.Expect {
			return fmt.Errorf("%w: %d, not %d", storage.ErrRevision, revision, op.Expect)
		}
	}
	p.revisions[key] = 0
	if op.Kind == storage.Put {
		p.revisions[key] = op.Document.Revision
		p.needs += documentMemory(&op.Document)
	}
	return nil
}
