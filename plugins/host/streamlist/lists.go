package streamlist

import (
	"maps"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// maxSilence is for how long a server's list counts without a heartbeat, while another server sends them.
const maxSilence = 3 * time.Second

// listState says whether a list has all updates of its server.
type listState uint8

const (
	outdated listState = iota // it is new, or has missed an update
	loading                   // the whole list is arriving
	complete
)

// list is what one server has sent.
type list struct {
	streams  map[string]listed // by ID
	state    listState
	sequence uint64    // of the latest update
	began    uint64    // the sequence of the latest listBegins
	heard    time.Time // when the latest heartbeat arrived, or the list was made
	asked    time.Time // for the whole list
}

// listed is a stream with the sequence of the update that has brought it.
type listed struct {
	Stream
	sequence uint64
}

// lists keeps the core's table equal to the union of the servers' lists.
type lists struct {
	core      contract.Streams
	byServer  map[string]*list // by ID
	locations map[string]leaderqueue.Location
}

// of returns the list of a server, which it makes if there is none.
func (ls *lists) of(server string, now time.Time) *list {
	if ls.byServer[server] == nil {
		ls.byServer[server] = &list{streams: make(map[string]listed), heard: now}
	}
	return ls.byServer[server]
}

// apply takes an update, and returns the resulting state of its list.
func (ls *lists) apply(u *update, now time.Time) listState {
	l := ls.of(u.Server, now)
	if u.Sequence != l.sequence+1 {
		l.state = outdated
	}
	l.sequence = u.Sequence
	switch u.Kind {
	case listBegins:
		l.state = loading
		l.began = u.Sequence
	case oneStream:
		ls.set(l, listed{u.Stream, u.Sequence})
	case listEnds:
		ls.locate(u.Locations)
		if l.state == loading {
			l.state = complete
			ls.remove(l, func(s listed) bool { return s.sequence < l.began })
		}
	case heartbeat:
		ls.locate(u.Locations)
		l.heard = now
		if l.state == complete {
			ls.drop(func(other *list) bool { return now.Sub(other.heard) > maxSilence })
		}
	}
	return l.state
}

// set records a revision of a stream. A deletion is final, so it also applies to the lists of servers that lag.
func (ls *lists) set(l *list, s listed) {
	if s.Deleted {
		for _, each := range ls.byServer {
			delete(each.streams, s.ID)
		}
	} else {
		l.streams[s.ID] = s
	}
	ls.announce(s.Stream)
}

// remove takes the selected streams out of a list.
func (ls *lists) remove(l *list, selects func(listed) bool) {
	for id, s := range l.streams {
		if selects(s) {
			delete(l.streams, id)
			ls.announce(s.Stream)
		}
	}
}

// drop forgets the selected lists.
func (ls *lists) drop(selects func(*list) bool) {
	for server, l := range ls.byServer {
		if selects(l) {
			delete(ls.byServer, server)
			ls.remove(l, func(listed) bool { return true })
		}
	}
}

// announce gives the core the latest revision of a stream that any list has, or no subjects if none has it.
func (ls *lists) announce(changed Stream) {
	latest := Stream{ID: changed.ID, Account: changed.Account, Name: changed.Name}
	for _, l := range ls.byServer {
		if s, found := l.streams[changed.ID]; found && s.Revision >= latest.Revision {
			latest = s.Stream
		}
	}
	ls.core.SetRemote(leaderqueue.Stream{
		ID: latest.ID, Account: latest.Account, Name: latest.Name, Subjects: latest.Subjects, Servers: latest.Servers,
		Dormant: latest.Dormant, NoAck: latest.NoAck,
	})
}

// locate adds to the known locations, since a server that lags may not know of a new one.
func (ls *lists) locate(locations map[string]leaderqueue.Location) {
	maps.Copy(ls.locations, locations)
	ls.core.SetRemoteLocations(maps.Clone(ls.locations))
}
