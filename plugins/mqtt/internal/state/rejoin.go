package state

import (
	"errors"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A cluster that has given this server up has reported its clients as disconnected. The records of those with clean
// sessions are gone, so no sweep shows that. Their connections must end, or the devices would count as offline.

// rejoinDelays are the pauses before each check. At the first one, this server may still answer as a former leader.
var rejoinDelays = []time.Duration{2 * time.Second, 15 * time.Second}

// Rejoined says that a route to another server has come up.
func (m *Manager) Rejoined() {
	for _, a := range m.accounts() {
		a.checkSessionsAfter(rejoinDelays)
	}
}

func (a *account) checkSessionsAfter(delays []time.Duration) {
	if len(delays) == 0 || !a.manager.holds(a) {
		return
	}
	a.manager.wheel.Arm(&a.rejoinTimer, delays[0], func(time.Time) {
		go func() {
			if err := a.closeGivenUp(); err != nil && !errors.Is(err, api.ErrStreamNotFound) {
				a.checkSessionsAfter(delays)
				return
			}
			a.checkSessionsAfter(delays[1:])
		}()
	})
}

// closeGivenUp closes the connections with client events whose records another server has replaced or deleted.
func (a *account) closeGivenUp() error {
	for _, s := range a.liveSessions() {
		seq := s.seq.Load()
		if seq == 0 || s.closed.Load() || !s.conn.HasEvents() {
			continue
		}
		current, _, err := a.loadRecord(s.hash)
		if err != nil {
			return err
		}
		if (current == nil || !a.manager.stored(current)) && !s.closed.Load() {
			s.remoteSeq.Store(max(s.seq.Load()+1, s.remoteSeq.Load()))
			s.closeSuperseded()
		}
	}
	return nil
}

// isGivenUp reports whether a superseded session is known to have been ended for this server, and not taken by another
// connection. Such a record is marked as crashed, or deleted if its session was clean.
func (s *Session) isGivenUp() bool {
	current, _, err := s.account.loadRecord(s.hash)
	return err == nil && (current == nil || current.Crashed)
}

// closeGivenUp closes a connection that the cluster counts as lost. The device may connect to another server at once,
// and no record makes that server wait for this one. So the disconnect is published first.
func (s *Session) closeGivenUp() {
	m := s.account.manager
	s.conn.AwaitInput()
	if s.closed.Load() {
		return
	}
	m.config.Log.Warnf("%s - Closing because the cluster has given this server up, and ended the session of %q",
		s.conn, s.id)
	s.conn.ReportGivenUp()
	s.awaitEvents(m.serving)
	s.evict(ErrGivenUp)
}
