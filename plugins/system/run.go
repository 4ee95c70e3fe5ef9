package system

import (
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// The interval of the server's figures grows from the first to the last.
const (
	firstInterval = 250 * time.Millisecond
	lastInterval  = 10 * time.Second
)

// announcePause is the shortest time between two announcements to newly discovered servers.
const announcePause = time.Second

const statszSubject = "STATSZ"

// statszDocument is the server's figures.
type statszDocument struct {
	Server     *server `json:"server"`
	Statistics any     `json:"statsz"`
}

func (s *System) statsz(sv *server) any {
	return &statszDocument{sv, s.Statistics(1 + len(s.Peers()))}
}

// broadcast publishes the server's figures.
func (s *System) broadcast() {
	if !s.withdrawn() {
		s.send(s.account, s.serverSubject(statszSubject), s.statsz)
	}
}

// run publishes what happens and what is due, until the system is closed.
func (s *System) run() {
	conns := population{system: s, told: make(map[string]time.Time), requested: make(map[string]bool)}
	interval := firstInterval
	statsz, releaseStatsz := s.Clock.After(interval)
	repeat, releaseRepeat := s.Clock.After(repeatAfter)
	var discovered <-chan struct{} // nil without a cluster and during a pause
	if s.cluster != nil {
		discovered = s.cluster.discovered
	}
	var resume <-chan time.Time
	releaseResume := func() {}
	defer func() {
		releaseResume()
		releaseStatsz()
		releaseRepeat()
	}()
	var missed uint64
	for {
		select {
		case <-s.ctx.Done():
			return
		case e := <-s.watch.Events():
			if e.Kind == broker.Population {
				conns.tell(e.Account, s.Clock.Now())
				conns.requestRemote(e.Account)
			} else {
				s.tell(&e)
			}
		case <-discovered:
			s.broadcast()
			conns.exchange(s.Clock.Now())
			discovered = nil
			resume, releaseResume = s.Clock.After(announcePause)
		case <-resume:
			discovered = s.cluster.discovered
			resume = nil
		case <-statsz:
			if s.cluster != nil {
				s.cluster.table.expire(s.Clock.Now())
			}
			if s.heard(s.serverSubject(statszSubject)) {
				s.broadcast()
			}
			missed = s.confess(missed)
			interval = min(2*interval, lastInterval)
			statsz, releaseStatsz = s.Clock.After(interval)
		case <-repeat:
			repeat, releaseRepeat = s.Clock.After(conns.repeat(s.Clock.Now()))
		}
	}
}

// confess logs that events were dropped since there were so many, and answers how many
// there are by now.
func (s *System) confess(before uint64) uint64 {
	now := s.watch.Dropped()
	if now > before {
		s.Log.Warnf("Dropped %d connection events: the event queue was full", now-before)
	}
	return now
}
