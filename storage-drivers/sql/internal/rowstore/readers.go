package rowstore

import (
	"context"
	"time"
)

// abandonedGrace is how long a read on a database server goes on after its caller has given up. To interrupt a
// statement, the database's driver must close its connection.
const abandonedGrace = time.Second

// acquireReader waits for a reader's turn, in the order of arrival, and returns the context for its statements.
func (s *Store) acquireReader(caller context.Context) (ctx context.Context, release func(), err error) {
	if err := caller.Err(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := s.bounded(context.WithoutCancel(caller))
	select {
	case s.reading <- struct{}{}:
	case <-caller.Done():
		err = caller.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, nil, err
	}
	if s.tables.Embedded {
		return ctx, func() { <-s.reading }, nil
	}
	if s.snapshot != nil { // an interruption would end its transaction
		return ctx, func() {
			cancel()
			<-s.reading
		}, nil
	}
	stop := context.AfterFunc(caller, func() { time.AfterFunc(abandonedGrace, cancel) })
	detach := context.AfterFunc(s.lifetime, cancel)
	return ctx, func() {
		stop()
		detach()
		cancel()
		<-s.reading
	}, nil
}
