package descriptors

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// housekeeping is what every server keeps, as for a reload, its log, the admin socket and name lookups.
	housekeeping = 16
	// reportInterval is the least time between two log lines about one kind of connection.
	reportInterval = time.Minute
)

// Needs are the descriptors that a server's configuration may need while connections have taken all others.
type Needs struct {
	Own   int // that the server opens, as for stores and plugins
	Peers int // of routes and gateways, in either direction
}

// Class says what becomes of a listener's connections when only the reserve is left.
type Class uint8

// The classes.
const (
	// Clients are refused.
	Clients Class = iota
	// Monitoring connections replace the oldest of their pool, so that idle ones cannot keep a health check out.
	Monitoring
	// Peers are refused only when their pool is full.
	Peers
)

// Reserve keeps the highest descriptors of the process for one server's own work. It is safe for concurrent use.
type Reserve struct {
	errorf func(format string, args ...any)
	needs  atomic.Pointer[Needs]

	refused, monitoring, peers pool

	mu       sync.Mutex
	reported map[string]time.Time // by the first words of the line
}

// NewReserve returns the reserve of a server without needs. It logs its refusals to errorf.
func NewReserve(errorf func(format string, args ...any)) *Reserve {
	r := &Reserve{errorf: errorf, reported: make(map[string]time.Time)}
	r.SetNeeds(Needs{})
	return r
}

// SetNeeds resizes the reserve. Open connections stay.
func (r *Reserve) SetNeeds(needs Needs) { r.needs.Store(&needs) }

// sizes are numbers of descriptors.
type sizes struct {
	total int
	pool  int // of the total, each for refused and for monitoring connections
	peers int // of the total
}

func (needs Needs) sizes(limit int) sizes {
	pool := 4 + limit/1024
	unforeseen := limit / 512 // such as the connections of webhooks, and routes to servers that were not configured
	wanted := housekeeping + 2*pool + unforeseen + needs.Own + needs.Peers
	total := min(wanted, margin(limit)*3/4)
	return sizes{total: total, pool: pool, peers: min(needs.Peers+unforeseen/2, total/2)}
}

// Contains reports whether a descriptor is one of the reserve.
func (r *Reserve) Contains(fd int) bool {
	limit := Limit()
	return fd >= limit-r.needs.Load().sizes(limit).total
}

// IsRefusing reports whether the reserve has turned connections away, and would refuse the next client too.
func (r *Reserve) IsRefusing() bool {
	r.mu.Lock()
	hasRefused := len(r.reported) > 0
	r.mu.Unlock()
	if !hasRefused {
		return false
	}
	next, err := os.Open(os.DevNull) // it gets the lowest free descriptor, as a connection would
	if err != nil {
		return errors.Is(err, syscall.EMFILE)
	}
	defer next.Close()
	return r.Contains(int(next.Fd()))
}

// Admit reports whether a connection that was just accepted may be served. kind names it in the log, as in "client".
//
// Otherwise the caller closes the connection. It may first send an error to one of the class Clients, but a later call
// of Admit may close that connection at any time. Admit blocks briefly if such connections arrive too fast.
func (r *Reserve) Admit(conn net.Conn, class Class, kind string) bool {
	fd, open := numberOf(conn)
	if !open || !r.Contains(fd) {
		return true
	}
	limit := Limit()
	size := r.needs.Load().sizes(limit)
	switch class {
	case Monitoring:
		if r.monitoring.replaceOldest(conn, size.pool) {
			r.report("Closing older "+kind, limit, size)
		}
		return true
	case Peers:
		if r.peers.tryAdd(conn, size.peers) {
			return true
		}
	default:
		r.refused.replaceOldest(conn, size.pool)
	}
	r.report("Refusing new "+kind, limit, size)
	return false
}

func (r *Reserve) report(action string, limit int, size sizes) {
	r.mu.Lock()
	due := time.Since(r.reported[action]) >= reportInterval
	if due {
		r.reported[action] = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.errorf("%s connections: the server is near its limit of %d open files, and keeps the last %d for its own "+
			"work. Raise the limit with ulimit -n, or with LimitNOFILE under systemd", action, limit, size.total)
	}
}
