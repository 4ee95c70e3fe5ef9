package rowstore

import (
	"context"
	"database/sql/driver"
	"time"
)

// The least and the longest time for which a connection attempt is the latest. In between it is a quarter of the time
// for which the database has been silent, because MySQL blocks a host after many attempts that were given up.
const (
	minAttemptInterval = 2 * time.Second
	maxAttemptInterval = 8 * time.Second
)

// attempt is the result of one attempt to connect.
type attempt struct {
	conn    driver.Conn
	err     error
	isFirst bool
}

// connectRepeatedly begins further attempts while the first has no answer, since a proxy accepts connections during a
// failover that it never serves. The earlier attempts go on, because they may only be slow. It returns the first
// connection that is made, or the error of the first attempt.
func (l *hostList) connectRepeatedly(ctx context.Context) (driver.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, returned := make(chan attempt), make(chan struct{})
	defer close(returned)
	try := func(isFirst bool) {
		conn, err := l.connect(ctx)
		select {
		case results <- attempt{conn, err, isFirst}:
		case <-returned:
			if err == nil {
				_ = conn.Close() // it was never used
			}
		}
	}
	go try(true)
	for {
		interval := min(max(l.store.silence.length()/4, minAttemptInterval), maxAttemptInterval)
		select {
		case result := <-results:
			if result.isFirst {
				return result.conn, result.err
			}
			if result.err == nil {
				l.store.stale.noteDeadConnection(l.store.commits.Load())
				return result.conn, nil
			}
		case <-time.After(interval):
			go try(false)
		}
	}
}
