package system

import (
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/wait"
)

// The interval between STATSZ heartbeats doubles from the first value to the last.
const (
	firstInterval = 250 * time.Millisecond
	lastInterval  = 10 * time.Second
)

// announcePause is the shortest time between two announcements to newly discovered servers.
const announcePause = time.Second

const statszSubject = "STATSZ"

// statszDocument is a STATSZ message.
type statszDocument struct {
	Server     *serverInfo `json:"server"`
	Statistics any         `json:"statsz"`
}

func (s *System) statsz(sv *serverInfo) any {
	return &statszDocument{sv, s.Statistics(1 + len(s.Peers()))}
}

// publishStatsz publishes a STATSZ heartbeat.
func (s *System) publishStatsz() {
	if !s.withdrawn() {
		s.send(s.account, s.serverSubject(statszSubject), s.statsz)
	}
}

// run publishes events and periodic reports until the System is closed.
func (s *System) run() {
	conns := connsReporter{
		system: s, published: make(map[string]time.Time), requested: make(map[string]bool),
	}
	interval := wait.Backoff{First: firstInterval, Limit: lastInterval}
	statsz, releaseStatsz := s.Clock.After(interval.Next())
	repeat, releaseRepeat := s.Clock.After(connsInterval)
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
				conns.publish(e.Account, s.Clock.Now())
				conns.requestRemote(e.Account)
			} else {
				s.publishEvent(&e)
			}
		case <-discovered:
			s.publishStatsz()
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
			if s.hasInterest(s.serverSubject(statszSubject)) {
				s.publishStatsz()
			}
			missed = s.logDropped(missed)
			statsz, releaseStatsz = s.Clock.After(interval.Next())
		case <-repeat:
			repeat, releaseRepeat = s.Clock.After(conns.publishDue(s.Clock.Now()))
		}
	}
}

// logDropped logs how many events were dropped since the total was before, and returns the new total.
func (s *System) logDropped(before uint64) uint64 {
	now := s.watch.Dropped()
	if now > before {
		s.Log.Warnf("Dropped %d connection events: the event queue was full", now-before)
	}
	return now
}
