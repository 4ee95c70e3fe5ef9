package state

import (
	"context"
	"errors"
	"time"
)

// The client events of a device must say whether it is online, also if its connections are on different servers.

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
	return stored != nil && stored.ReleaseToken != "" && !s.hasStoredToken(stored.ReleaseToken)
}

// awaitEvents waits a limited time for the connection's events, and for what transforms publish about them. The next
// connection may be on a server with other queues.
func (s *Session) awaitEvents() {
	config := &s.account.manager.config
	if config.Standalone || !s.conn.HasEvents() {
		return
	}
	ctx, cancel := context.WithTimeout(s.account.manager.serving, maxEventWait)
	defer cancel()
	s.conn.AwaitEvents(ctx)
	if config.AwaitPublications != nil {
		config.AwaitPublications(ctx, s.account.name)
	}
}
