package routing

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// lostServerMemory is how long an unresponsive server still counts as a cluster member if no configured route points
// to it. Such a server cannot be distinguished from a decommissioned one.
const lostServerMemory = time.Hour

// lostServer is a server whose last route has closed.
type lostServer struct {
	name, url string
	since     time.Time
	left      bool // the server closed the route itself, for example at shutdown
}

func (r *Router) noteLostLocked(info *peerproto.Info, reason peer.Reason) {
	r.forgetLostLocked(info)
	r.lost[info.ID] = lostServer{
		name: info.Name, url: info.IP, since: r.clock.Now(), left: info.LameDuck || reason == peer.PeerClosed,
	}
}

// forgetLostLocked removes expired entries, and those for previous instances of the given server.
func (r *Router) forgetLostLocked(info *peerproto.Info) {
	maps.DeleteFunc(r.lost, func(_ string, s lostServer) bool {
		return s.name == info.Name || s.url == info.IP || r.clock.Now().Sub(s.since) > lostServerMemory
	})
}

// interestDelay is the time that a new route is given to bring the other server's interest.
const interestDelay = time.Second

// untilNextChange is the end of a state that only a change of the routes can end.
var untilNextChange = time.UnixMilli(math.MaxInt64)

// reportMissingRoutesLocked tells the dispatcher for how long there may be a server whose interest it lacks. A closed
// connection does not show whether the server at its end has stopped, so every lost server counts.
func (r *Router) reportMissingRoutesLocked() {
	now := r.clock.Now()
	isMissing := false
	for d := range r.dialers {
		isMissing = isMissing || r.remoteAtLocked(d) == nil
	}
	for _, server := range r.remotes {
		isMissing = isMissing || len(r.missingLocked(server)) > 0
	}
	until := now.Add(interestDelay)
	if isMissing {
		until = untilNextChange
	}
	for _, s := range r.lost {
		if expiry := s.since.Add(lostServerMemory); expiry.After(until) {
			until = expiry
		}
	}
	r.config.Dispatcher.SetRouteMissing(until)
}

// Unreached returns the servers that may be running but are not connected: the targets of configured routes, and
// servers that stopped responding. A server whose name is unknown is identified by its configured address.
func (r *Router) Unreached() (servers []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.lost {
		if !s.left && r.clock.Now().Sub(s.since) <= lostServerMemory {
			servers = append(servers, s.name)
		}
	}
	for d := range r.dialers {
		if !d.explicit || r.remoteAtLocked(d) != nil {
			continue
		}
		if s, known := r.lost[d.remoteID]; known {
			servers = append(servers, s.name)
		} else {
			servers = append(servers, d.url.Host)
		}
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}
