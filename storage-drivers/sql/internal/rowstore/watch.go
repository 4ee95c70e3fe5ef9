package rowstore

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// watchInterval is the time between two looks at the store's row, unless batches are committed meanwhile.
	watchInterval = time.Second
	// watchTimeout is how long a look may take until it is tried on a new connection.
	watchTimeout = 3 * time.Second
)

// watch looks at the row of an idle store. It answers the questions of claimants, and notices a takeover, a failover
// and a database that does not answer. A store that commits needs none of that: its fence checks the row, and claimants
// see the row change. Only during a shutdown does it look too, so that claimants learn of that.
type watch struct {
	store   *Store
	stopped atomic.Pointer[func(error)] // see serverStore.OnStop
	polled  chan struct{}               // see poll
	cancel  context.CancelFunc
	done    chan struct{} // closed when run returns

	isDeparting atomic.Bool // see serverStore.AnnounceShutdown
}

func startWatch(s *Store) *watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watch{store: s, polled: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
	go w.run(ctx)
	return w
}

// stop ends the watch, which may be nil.
func (w *watch) stop() {
	if w != nil {
		w.cancel()
		<-w.done
	}
}

// silence is the time for which the database has not answered the watch. It is safe for concurrent use.
type silence struct {
	since atomic.Pointer[time.Time] // when the first look began that has not succeeded; nil if there is none
}

func (s *silence) length() time.Duration {
	since := s.since.Load()
	if since == nil {
		return 0
	}
	return time.Since(*since)
}

func (s *silence) noteQuestion() { s.since.CompareAndSwap(nil, new(time.Now())) }

func (s *silence) noteAnswer() { s.since.Store(nil) }

var errNoAnswer = errors.New("the database does not answer")

// poll is a sign of life from the host, which asks for an empty range of documents. It starts the next look, and
// reports on the earlier ones, so that an idle store needs no second query.
func (w *watch) poll() error {
	silence := w.store.silence.length()
	select {
	case w.polled <- struct{}{}:
	default:
	}
	if silence > watchInterval/2 {
		return errNoAnswer
	}
	return nil
}

// followsPolls reports whether the watch looks only right after a poll of its host. A store in a plugin does that, so
// that it never answers for a host that is frozen or has lost power. Only a host in this process can call OnStop.
func (w *watch) followsPolls() bool { return w.store.claim.Polls && w.stopped.Load() == nil }

// awaitTurn waits until the next look is due, and reports false if the watch has ended.
func (w *watch) awaitTurn(ctx context.Context, ticks <-chan time.Time) bool {
	began := time.Now()
	for {
		select {
		case <-ticks:
			if !w.followsPolls() {
				return true
			}
		case <-w.polled:
			if w.followsPolls() && time.Since(began) > watchInterval/2 {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

func (w *watch) run(ctx context.Context) {
	defer close(w.done)
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	before := w.store.lastCommit()
	for w.awaitTurn(ctx, ticker.C) {
		committed := w.store.lastCommit()
		isIdle := committed.applied == before.applied
		before = committed
		hasNoSpare := w.store.db.Stats().OpenConnections < 2 // one that would show that the writer's has died too
		isDue := isIdle || hasNoSpare || w.isDeparting.Load()
		if !isDue || committed.holder != w.store.holder { // the store may have been opened without an epoch
			continue
		}
		w.store.silence.noteQuestion()
		row, err := w.look(ctx)
		if err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				w.store.closeIdle() // the other connections have the same way
				w.store.stale.noteDeadConnection(w.store.commits.Load())
			}
			continue
		}
		w.store.silence.noteAnswer()
		hasInterrupted := w.store.stale.interruptIfStale(w.store.commits.Load())
		if hasInterrupted {
			w.store.config.Log.Warn("Reconnecting, because the database answers only on new connections")
		}
		isIntact := row.holder == committed.holder && row.includes(committed)
		if isIntact {
			continue
		}
		isFenced := w.recheck(ctx)
		if isFenced {
			return
		}
	}
}

// look reads the store's row, and answers a question.
func (w *watch) look(ctx context.Context) (storeRow, error) {
	s := w.store
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	conn, err := w.connect(ctx)
	if err != nil {
		return storeRow{}, err
	}
	defer conn.Close()
	short, cancelShort := context.WithTimeout(ctx, watchTimeout)
	defer cancelShort()
	row, n, err := s.readNotice(short, conn)
	if err == nil && n == question(s.self) {
		if err := w.answer(short, conn); err != nil {
			s.config.Log.Warn("Cannot tell another process that this server owns the store", "error", err)
		}
	}
	return row, err
}

// connect returns a connection. A new one may take long, but the test of an idle one counts as a look.
func (w *watch) connect(ctx context.Context) (*sql.Conn, error) {
	db := w.store.db
	if db.Stats().Idle == 0 {
		return db.Conn(ctx)
	}
	short, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	return db.Conn(short)
}

// answer answers the question whether this holder runs.
func (w *watch) answer(ctx context.Context, conn *sql.Conn) error {
	s := w.store
	if w.isDeparting.Load() {
		return s.putNotice(ctx, conn, departure(s.self))
	}
	_, err := conn.ExecContext(ctx, s.texts.notices.delete, string(question(s.self)))
	return err
}

// recheck asks the writer's connection, because the watch's own may lead to a standby. It has the host reopen a store
// whose row has changed, and reports whether the store was taken over.
func (w *watch) recheck(ctx context.Context) (isFenced bool) {
	stopped := w.stopped.Load()
	if stopped == nil { // the next write finds out
		return false
	}
	isFenced, err := w.store.checkRow(ctx)
	if err != nil {
		(*stopped)(err)
	}
	return isFenced
}

// checkRow fails unless the row is as the writer has left it. It leaves a store alone that has stopped already.
func (s *Store) checkRow(ctx context.Context) (isFenced bool, err error) {
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
		return false, nil
	}
	if s.halted || s.fenced != nil {
		return s.fenced != nil, nil
	}
	s.closeIdle()
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	if err := s.resume(ctx); err != nil {
		return s.fenced != nil, s.mapError("reconnecting", err)
	}
	row, err := s.ownRow(ctx, s.writer.conn)
	if err == nil && row != *s.lastCommit() {
		err = errBehind
	}
	return s.fenced != nil, err
}
