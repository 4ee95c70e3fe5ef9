package state

import (
	"context"
	"crypto/rand"
	"errors"
	"time"
)

// The client events of a device must say whether it is online, also if its connections are on different servers.
// A record keeps its Client until the disconnect, and what transforms retain about it, is complete. If the record's
// owner is gone before that, a sweeper reports the disconnect.

// maxEventWait bounds awaitEvents. It lasts for a crowd that leaves at once, and a login may be waiting.
const maxEventWait = 5 * time.Second

// reportFailedTakeover follows a failure of Connect. If the earlier connection has been reported as replaced, this one
// is reported too, so that its disconnect says that the device is offline.
func (s *Session) reportFailedTakeover(err error) {
	if errors.Is(err, ErrTakenOver) || conflict(err) { // a third connection has the session
		return
	}
	if s.displaces || s.seq.Load() != 0 { // a new record closes a connection whose server could not be asked
		s.conn.ReportConnect()
	}
}

// hasMoved reports whether another connection has stored the session's record. A server that has hung may see the end
// of its connection before it learns of that. If the record cannot be read, the device counts as offline.
func (s *Session) hasMoved() bool {
	if s.superseded() {
		return true
	}
	if s.account.manager.closing.Load() { // the remaining time is for storing the session
		return false
	}
	var stored *record
	s.announce(func() { stored, _, _ = s.account.loadRecord(s.hash) })
	return stored != nil && stored.ReleaseToken != "" && stored.Disconnected.IsZero() &&
		!s.hasStoredToken(stored.ReleaseToken)
}

// awaitEvents waits a limited time for the connection's events, and for what transforms publish about them. The next
// connection may be on a server with other queues, and after a crash only the session's record can repeat them. It
// reports false if a retained publication may be missing.
func (s *Session) awaitEvents(ctx context.Context) (isComplete bool) {
	return !s.conn.HasEvents() || s.account.awaitEvents(ctx)
}

// awaitEventsAlone is awaitEvents on a server without peers. All connections have one queue there, so the next one
// ends the wait.
func (s *Session) awaitEventsAlone() (isComplete bool) {
	if s.record.Client == nil {
		return true
	}
	ctx, cancel := context.WithCancel(s.account.manager.serving)
	defer cancel()
	go func() {
		select {
		case <-s.awaited:
			cancel()
		case <-ctx.Done():
		}
	}()
	return s.awaitEvents(ctx)
}

func (a *account) awaitEvents(ctx context.Context) (isComplete bool) {
	config := &a.manager.config
	ctx, cancel := context.WithTimeout(ctx, maxEventWait)
	defer cancel()
	arePublished := config.Broker.Sessions().AwaitEvents(ctx, a.name)
	areSent := config.AwaitPublications == nil || config.AwaitPublications(ctx, a.name)
	return arePublished && areSent && a.lateRetained.isEmpty()
}

// reportLost publishes the disconnect of a connection whose owner is gone. r has been released. It first stores a record
// that makes this process the owner, so that one server reports, and a new connection waits for it as for a release. It
// returns the sequence of that record.
func (a *account) reportLost(r *record, seq uint64) (_ uint64, isComplete bool, err error) {
	hash, owned := Hash(r.ID), *r
	a.ownForReport(&owned)
	a.countReporting(hash, 1)
	defer a.countReporting(hash, -1)
	seq, err = a.storeRecord(&owned, seq)
	if err != nil {
		return 0, false, err
	}
	client := *r.Client
	client.Account = a.name // a stream may have been given to another account
	client.ClientID = r.ID
	a.manager.config.Broker.Sessions().ReportLost(client)
	return seq, a.awaitEvents(a.manager.serving), nil
}

// ownForReport makes this process the owner of a record without a connection, whose disconnect is not yet complete.
func (a *account) ownForReport(r *record) {
	r.Owner = a.asOwner()
	if !a.manager.config.Standalone {
		r.ReleaseToken = rand.Text()
		r.ReleaseQueue = a.releaseQueue
	}
}

// countReporting counts a report that a new connection on another server must wait for.
func (a *account) countReporting(hash string, change int) { a.count(&a.mu.reporting, hash, change) }

func (a *account) isReporting(hash string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.reporting[hash] > 0
}
