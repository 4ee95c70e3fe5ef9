package rowstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// attempts limits the retries of a transaction that the database rolls back because of a conflict.
const attempts = 5

// Apply implements [storage.Applier]: one transaction for all batches, or for those before one that is refused.
func (s *Store) Apply(ctx context.Context, batches []*storage.Batch) (int, error) {
	defer s.acquire()()
	ctx, cancel := s.writeContext(ctx)
	defer cancel()
	s.halted = true // until the batches have succeeded
	if err := s.resume(ctx); err != nil {
		return 0, s.mapError("reconnecting", err)
	}
	n, err := s.commit(ctx, batches)
	var refused *storage.RefusedError
	if !errors.As(err, &refused) {
		s.halted = err != nil
		return n, err
	}
	if n > 0 { // the refusal rolled the transaction back, so apply the earlier batches again
		if n, err := s.commit(ctx, batches[:n]); err != nil {
			return n, err
		}
	}
	s.halted = false
	return n, refused
}

// writeContext limits the time of a transaction.
func (s *Store) writeContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, s.config.Timeout)
	if s.tables.Embedded {
		return unwatched{ctx}, cancel
	}
	return ctx, s.stale.track(cancel)
}

// unwatched is a context without a Done channel, whose end shows only in Err. SQLite's driver would otherwise start a
// goroutine for each statement.
type unwatched struct{ context.Context }

func (unwatched) Done() <-chan struct{} { return nil }

// commit applies batches in one transaction: all of them, or none. If one is refused, its
// index is returned.
func (s *Store) commit(ctx context.Context, batches []*storage.Batch) (int, error) {
	for attempt := 1; ; attempt++ {
		g := newGroup(s)
		n := 0
		err := s.pipelined(ctx, func() (err error) {
			n, err = g.apply(ctx, batches)
			if err == nil && s.tables.Committing != nil {
				s.tables.Committing()
			}
			return err
		})
		var refused *storage.RefusedError
		switch {
		case err == nil:
			s.takeOver(g)
			return len(batches), nil
		case errors.As(err, &refused):
			return n, err
		case errors.Is(err, storage.ErrFenced):
			return 0, err
		case attempt < attempts && s.tables.Fault(err) == RolledBack:
			continue
		}
		first, last := batches[0].Number, batches[len(batches)-1].Number
		return 0, s.mapError(fmt.Sprintf("writing batches %d to %d", first, last), err)
	}
}

// takeOver adopts the state of a committed group.
func (s *Store) takeOver(g *group) {
	s.applied, s.next = g.applied, g.next
	s.commits.Add(1)
	s.silence.noteAnswer()
	if g.scheduled {
		s.tasks = true
		s.wake()
	}
	if g.erases {
		s.erasing = true
		s.wake()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed.applied = g.applied
	for id, log := range g.logs {
		if old := s.logs[id]; old != nil && len(old.hidden) > 0 && (log == nil || len(log.hidden) == 0) {
			s.unhidden++
		}
		if log == nil {
			delete(s.logs, id)
			continue
		}
		s.logs[id] = log
	}
	for _, healed := range g.healed {
		if len(s.damage) > 0 {
			s.heal(healed.log.id, healed.Range)
		}
	}
}

// apply runs the statements for batches. If one is refused, its index is returned.
func (g *group) apply(ctx context.Context, batches []*storage.Batch) (int, error) {
	last := batches[len(batches)-1]
	if err := g.fence(ctx, position{last.Epoch, last.Number}); err != nil {
		return 0, err
	}
	for i, batch := range batches {
		for k := range batch.Ops {
			err := g.operate(ctx, &batch.Ops[k])
			if refusal, ok := errors.AsType[refusal](err); ok {
				return i, batch.Refuse(k, refusal.why)
			}
			if err != nil {
				return 0, err
			}
		}
	}
	return 0, g.finish(ctx)
}

// refusal is an error that refuses the batch.
type refusal struct{ why error }

func (r refusal) Error() string { return r.why.Error() }

func refuse(why error, format string, args ...any) error {
	return refusal{fmt.Errorf("%w: "+format, append([]any{why}, args...)...)}
}

// operate applies one operation.
func (g *group) operate(ctx context.Context, op *storage.Op) error {
	switch op.Kind {
	case storage.Put, storage.Delete:
		return g.document(ctx, op)
	case storage.Create:
		return g.create(op)
	}
	log, err := g.log(op.Log)
	if err != nil {
		return err
	}
	switch op.Kind {
	case storage.Drop:
		return g.drop(ctx, log)
	case storage.Append:
		return g.append(log, op.Records)
	case storage.Remove:
		g.remove(log, op.Ranges)
		if op.Erase {
			return g.beginErasure(ctx)
		}
	case storage.TruncateBefore:
		return g.truncateBefore(ctx, log, op.Seq)
	case storage.TruncateAfter:
		return g.truncateAfter(ctx, log, op.Seq)
	case storage.Repair:
		return g.repair(ctx, log, op.Records)
	case storage.Relabel:
		return g.relabel(ctx, log, op.Label)
	}
	return nil // Accept: no log is ever cut
}
