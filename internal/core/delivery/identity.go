package delivery

import (
	"sync"

	"github.com/trellismq/trellis/sdk/transform"
)

// closedPublishers is the least number of closed connections whose identities a publisherTable remembers.
const closedPublishers = 8192

// publisherTable finds publishers by connection ID, for hooks that run after a message has waited in a service's
// inbox. The connection may be closed by then. The table has only those that were active while a transform read the
// publisher.
type publisherTable struct {
	mu   sync.RWMutex // guards all below
	open map[uint64]Sender
	// closed takes the identities of closed connections. When it is full, it replaces older.
	closed, older map[uint64]*transform.Identity
}

func (t *publisherTable) add(id uint64, sender Sender) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = make(map[uint64]Sender)
	}
	t.open[id] = sender
}

// close releases the sender of a connection, and keeps its identity.
func (t *publisherTable) close(id uint64, identity *transform.Identity) {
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
func (t *publisherTable) find(id uint64) *transform.Identity {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if sender := t.open[id]; sender != nil {
		return sender.Identity()
	}
	if identity := t.closed[id]; identity != nil {
		return identity
	}
	return t.older[id]
}

// listPublisher adds the source's connection to the dispatcher's table, if the pipeline may look for it there.
func (s *Source) listPublisher() {
	if s.listed || s.sender == nil || s.pipeline == nil {
		return
	}
	// NATS Streaming is a service, and runs publish transforms too.
	if (s.pipeline.Reads(transform.OnPublish)|s.pipeline.Reads(transform.OnIngest))&transform.Publisher != 0 {
		s.listed = true
		s.dispatcher.publishers.add(s.own.id, s.sender)
	}
}

func (s *Source) unlistPublisher() {
	if s.listed {
		s.listed = false
		s.dispatcher.publishers.close(s.own.id, s.sender.Identity())
	}
}

// identity returns who publishes the source's messages. It returns nil if that is unknown, or not among reads.
func (s *Source) identity(reads transform.Parts) *transform.Identity {
	switch {
	case reads&transform.Publisher == 0:
	case s.worker != nil:
		return s.worker.publisher
	case s.sender != nil:
		return s.sender.Identity()
	}
	return nil
}

// publisherAt returns the identity of connections[n]. It returns nil if that is unknown, or not among reads.
func (d *Dispatcher) publisherAt(reads transform.Parts, connections []uint64, n int) *transform.Identity {
	if reads&transform.Publisher == 0 || n >= len(connections) {
		return nil
	}
	return d.publishers.find(connections[n])
}
