package rowstore

import (
	"context"
	"errors"
)

// ErrReaders means that a dialect's housekeeping must wait for readers. It is tried again at the next tick.
var ErrReaders = errors.New("readers are in the way")

// beginErasure prepares the transaction for a removal that erases, if the database can do that.
func (g *group) beginErasure(ctx context.Context) error {
	begin := g.store.tables.BeginErasure
	if begin == nil || g.erases {
		return nil
	}
	g.erases = true
	return begin(ctx, g.writer.conn)
}

// eraseSome does a piece of the work that follows an erasure, once no rows wait for their deletion.
func (s *Store) eraseSome(ctx context.Context) (more bool, err error) {
	if !s.erasing || s.tasks {
		return false, nil
	}
	more, err = s.tables.FinishErasure(ctx, s.writer.conn)
	s.erasing = more || err != nil
	return more, err
}
