package state

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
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

// reportDisconnect publishes the connection's disconnect, and reports whether that is complete.
func (s *Session) reportDisconnect() (isComplete bool) {
	m := s.account.manager
	err := s.conn.ReportDeferred(s.hasMoved)
	if err != nil {
		s.account.countReporting(s.hash, 1)
		go s.reportAfterOutage()
		return false
	}
	return m.config.Standalone || s.awaitEvents(m.serving)
}

// hasMoved reports whether another connection has stored the session's record. A server that has hung may see the end
// of its connection before it learns of that. It fails during an outage, which may be a partition with the device on
// the other side.
func (s *Session) hasMoved() (bool, error) {
	m := s.account.manager
	if s.superseded() {
		return !s.isGivenUp(), nil
	}
	var stored *record
	var err error
	s.announce(func() { stored, _, err = s.account.loadRecord(s.hash) })
	isUnknown := isOutage(err) || err != nil && m.closing.Load()
	if isUnknown && !m.config.Standalone {
		return false, err
	}
	return s.isOfAnotherConnection(stored), nil
}

// isOfAnotherConnection reports whether another client is connected with a record, which may be nil.
func (s *Session) isOfAnotherConnection(r *record) bool {
	return r != nil && r.ReleaseToken != "" && r.Disconnected.IsZero() && !s.hasStoredToken(r.ReleaseToken)
}

// reportAfterOutage publishes the disconnect once the record shows whether the device has connected elsewhere. If this
// process ends before that, the record still owes the event.
func (s *Session) reportAfterOutage() {
	a, m := s.account, s.account.manager
	defer a.countReporting(s.hash, -1)
	backoff := wait.Backoff{First: firstWillDelay, Limit: maxWillDelay}
	for m.ctx.Err() == nil && m.holds(a) {
		m.sleep(backoff.Next())
		if err := s.reportUnderClaim(); err == nil {
			return
		}
	}
}

// reportUnderClaim keeps a new connection to this server from coming between the check and the event.
func (s *Session) reportUnderClaim() error {
	a := s.account
	if _, _, err := a.loadRecord(s.hash); isOutage(err) { // a CONNECT must not wait for this
		return err
	}
	release, ok := a.claim(s.hash, a.requester.timeout())
	if !ok {
		return ErrBusy
	}
	defer release()
	err := s.conn.ReportDeferred(s.hasMoved)
	if err == nil {
		s.awaitEvents(a.manager.serving) // the sweeper completes the record
	}
	return err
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
	return arePublished && areSent && a.lateRetained.isEmpty() && !a.manager.lostRetained.Load()
}

// reportLost publishes the disconnect of a connection whose owner is gone. r has been released. It first stores a
// record that makes this process the owner, so that one server reports, and a new connection waits for it as for a
// release. It returns the sequence of that record.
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
