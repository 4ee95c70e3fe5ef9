package roundtrip

import (
	"context"
	"maps"
	"sync"
	"time"
)

// maxFlush bounds [Started.Await].
const maxFlush = 3 * time.Second

// Flusher is a connection to another server.
type Flusher interface {
	// Flush starts a round trip. await returns at its end, or when the other server is gone or silent.
	Flush() (await func(context.Context))
}

// Conn is a route, gateway or leaf node connection.
type Conn interface {
	Flusher
	// Drain is like Flush, but also waits for a silent server that is still reading a backlog.
	Drain(hasStreams bool) (await func(context.Context))
}

// Set holds a server's connections to other servers. The zero value is empty, and safe for concurrent use.
type Set struct {
	mu    sync.Mutex // guards the field below
	conns map[Conn]member
}

type member struct {
	server  string // its ID
	flushes bool   // Start includes it
}

// Add includes a connection to the server with an ID in Drain, and in Start if flushes is set.
func (s *Set) Add(c Conn, server string, flushes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = make(map[Conn]member)
	}
	s.conns[c] = member{server, flushes}
}

// Remove undoes Add, if that was called.
func (s *Set) Remove(c Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// Has reports whether some connection that flushes leads to the server with an ID.
func (s *Set) Has(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.conns {
		if m.flushes && m.server == server {
			return true
		}
	}
	return false
}

func (s *Set) snapshot() map[Conn]member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.conns)
}

// Start starts a round trip on every connection that flushes.
func (s *Set) Start() (started Started) {
	for c, m := range s.snapshot() {
		if m.flushes {
			started = append(started, c.Flush())
		}
	}
	return started
}

// Drain makes a round trip on every connection for a shutdown, and waits for as long as there is progress. hasStreams
// says that this server leads streams, for which the others may have messages.
func (s *Set) Drain(ctx context.Context, hasStreams bool) {
	var waits sync.WaitGroup
	for c := range s.snapshot() {
		await := c.Drain(hasStreams)
		waits.Go(func() { await(ctx) })
	}
	waits.Wait()
}

// Started are the results of [Flusher.Flush].
type Started []func(context.Context)

// Await waits for the round trips, for at most three seconds.
func (s Started) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxFlush)
	defer cancel()
	for _, await := range s {
		await(ctx)
	}
}
