package runner

import (
	"sync"

	"github.com/trellismq/trellis/sdk/transform"
)

// Publisher is an open connection.
type Publisher interface {
	// Identity describes the connection to transforms. Any goroutine may call it.
	Identity() *transform.Identity
}

// closedPublishers is the least number of closed connections whose identities [Publishers] remembers.
const closedPublishers = 8192

// Publishers finds publishers by connection ID, for hooks that run after a message has waited in a service's
// inbox. The connection may be closed by then. The table has only those that were active while a transform read the
// publisher.
type Publishers struct {
	mu   sync.RWMutex // guards all below
	open map[uint64]Publisher
	// closed takes the identities of closed connections. When it is full, it replaces older.
	closed, older map[uint64]*transform.Identity
}

// Add lists an open connection.
func (t *Publishers) Add(id uint64, publisher Publisher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[uint64]Publisher)
	}
	t.open[id] = publisher
}

// Close releases the publisher of a connection, and keeps its identity.
func (t *Publishers) Close(id uint64, identity *transform.Identity) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, id)
	if t.closed == nil || len(t.closed) == closedPublishers {
		t.older = t.closed
		t.closed = make(map[uint64]*transform.Identity)
	}
	t.closed[id] = identity
}

// find returns the identity of a connection, or nil.
func (t *Publishers) find(id uint64) *transform.Identity {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if publisher := t.open[id]; publisher != nil {
		return publisher.Identity()
	}
	if identity := t.closed[id]; identity != nil {
		return identity
	}
	return t.older[id]
}

// publisherAt returns the identity of connections[n]. It returns nil if that is unknown, or not among reads.
func (r *Runner) publisherAt(reads transform.Parts, connections []uint64, n int) *transform.Identity {
	if reads&transform.Publisher == 0 || n >= len(connections) {
		return nil
	}
	return r.Publishers.find(connections[n])
}
