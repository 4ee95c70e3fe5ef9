package mirror

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// progress tracks a worker's source offset and the messages that it has submitted to the engine. It is safe for
// concurrent use.
type progress struct {
	mu        sync.Mutex
	drained   sync.Cond // broadcast when inFlight reaches 0
	inFlight  int       // messages received and not committed
	stored    position  // every wanted message up to here is stored
	known     bool      // stored has been loaded from the stream
	identity  string    // of the upstream; empty if unknown
	callbacks []callback
}

// callback waits for the messages that were in flight when it was registered.
type callback struct {
	remaining int
	run       func()
}

func (p *progress) init() { p.drained.L = &p.mu }

func (p *progress) offset() (at position, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored, p.known
}

func (p *progress) uncommitted() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return uint64(p.inFlight)
}

// reset sets the offset and the identity of the upstream that it refers to.
func (p *progress) reset(at position, identity string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored, p.known, p.identity = at, true, identity
}

func (p *progress) upstreamIdentity() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.identity
}

func (p *progress) setIdentity(identity string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.identity = identity
}

// identityHeader returns a header block that makes a recreated upstream reject the offset, or nil if there is no offset
// or no identity.
func (p *progress) identityHeader() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.identity == "" || p.stored.seq == 0 {
		return nil
	}
	w := header.New(nil)
	w.Add(wire.HeaderStreamIdentity, p.identity)
	return w.End()
}

// drain waits until no message is in flight.
func (p *progress) drain(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.drained.Broadcast)()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.inFlight > 0 && ctx.Err() == nil {
		p.drained.Wait()
	}
	p.callbacks = nil
	return ctx.Err()
}

// begin counts a message as in flight. It returns false for one that is already stored.
func (p *progress) begin(at position) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at.seq <= p.stored.seq && !p.stored.reusedBy(at) {
		return false
	}
	p.inFlight++
	return true
}

// finish ends the flight of a message, advances the offset if it was stored, and runs the callbacks that are due.
func (p *progress) finish(at position, stored bool) {
	p.mu.Lock()
	if stored {
		p.stored = p.stored.advance(at)
	}
	if p.inFlight--; p.inFlight == 0 {
		p.drained.Broadcast()
	}
	var due []callback
	for i := range p.callbacks {
		if p.callbacks[i].remaining--; p.callbacks[i].remaining == 0 {
			due = p.callbacks[:i+1]
		}
	}
	p.callbacks = p.callbacks[len(due):]
	p.mu.Unlock()
	for _, c := range due {
		c.run()
	}
}

// afterCommit calls run when the messages now in flight are committed, or at once if there are none.
func (p *progress) afterCommit(run func()) {
	p.mu.Lock()
	if p.inFlight > 0 {
		p.callbacks = append(p.callbacks, callback{p.inFlight, run})
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	run()
}
