package descriptors

import (
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// grace is how long a connection stays at least, so that it can get its answer.
	grace = 20 * time.Millisecond
	// pollInterval is how often a full pool is checked for connections that have ended.
	pollInterval = time.Millisecond
)

// pool bounds the open connections of one kind in the reserve. The zero value is empty.
type pool struct {
	mu      sync.Mutex
	members []member // the oldest first
}

type member struct {
	conn  net.Conn
	since time.Time
}

func (m member) isClosed() bool {
	_, open := numberOf(m.conn)
	return !open
}

// tryAdd adds a connection, unless the pool has size open ones.
func (p *pool) tryAdd(conn net.Conn, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasRoomLocked(size) {
		return false
	}
	p.members = append(p.members, member{conn, time.Now()})
	return true
}

// replaceOldest adds a connection, and reports whether it had to close an older one for that.
func (p *pool) replaceOldest(conn net.Conn, size int) (closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.hasRoomLocked(size) {
		oldest := p.members[0]
		if time.Since(oldest.since) < grace {
			time.Sleep(pollInterval)
			continue
		}
		oldest.conn.Close()
		p.members = slices.Delete(p.members, 0, 1)
		closed = true
	}
	p.members = append(p.members, member{conn, time.Now()})
	return closed
}

func (p *pool) hasRoomLocked(size int) bool {
	if len(p.members) >= size {
		p.members = slices.DeleteFunc(p.members, member.isClosed)
	}
	return len(p.members) < size
}
