package backend

import (
	"maps"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
	"github.com/trellismq/trellis/plugins/console/internal/history"
)

// Traffic adds up what sessions have sent and received, so that the charts can leave it out. An open page sends more
// requests than many applications do. The zero value is ready for use, also by one backend after the other.
type Traffic struct {
	mu     sync.Mutex
	open   map[*userconn.Conn]bool // guarded by mu
	closed history.Traffic         // guarded by mu
}

// follow counts a connection's traffic. The caller calls the result once the connection is closed.
func (t *Traffic) follow(conn *userconn.Conn) (closed func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[*userconn.Conn]bool)
	}
	t.open[conn] = true
	return func() {
		final := trafficOf(conn)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, conn)
		t.closed = t.closed.Plus(final)
	}
}

// Total returns the traffic of all sessions so far.
func (t *Traffic) Total() history.Traffic {
	t.mu.Lock()
	total, open := t.closed, slices.Collect(maps.Keys(t.open))
	t.mu.Unlock()
	for _, conn := range open { // without the lock, since this waits for a connection that is in a write
		total = total.Plus(trafficOf(conn))
	}
	return total
}

// trafficOf returns the counts of a connection in the server's directions.
func trafficOf(conn *userconn.Conn) history.Traffic {
	s := conn.NATS().Stats()
	return history.Traffic{
		InMsgs: int64(s.OutMsgs), OutMsgs: int64(s.InMsgs), InBytes: int64(s.OutBytes), OutBytes: int64(s.InBytes),
	}
}
