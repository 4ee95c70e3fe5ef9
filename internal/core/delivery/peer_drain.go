package delivery

import (
	"context"
	"sync"
)

// Drainer is a route, gateway or leaf node connection.
type Drainer interface {
	// Drain is like [Flusher.Flush], but also waits for a silent server that is still reading a backlog.
	Drain(hasStreams bool) (await func(context.Context))
}

// AddDrainer includes a connection in DrainPeers.
func (d *Dispatcher) AddDrainer(c Drainer) { d.drainers.Store(c, nil) }

// RemoveDrainer undoes AddDrainer, if that was called.
func (d *Dispatcher) RemoveDrainer(c Drainer) { d.drainers.Delete(c) }

// DrainPeers is FlushPeers for a shutdown. It includes leaf nodes, and waits for as long as there is progress.
// hasStreams says that this server leads streams, for which the others may have messages.
func (d *Dispatcher) DrainPeers(ctx context.Context, hasStreams bool) {
	var waits sync.WaitGroup
	for c := range d.drainers.Range {
		await := c.(Drainer).Drain(hasStreams)
		waits.Go(func() { await(ctx) })
	}
	waits.Wait()
}

// MessageKinds is a set of the kinds of messages that a stream may be waiting for.
type MessageKinds uint32

// The kinds.
const (
	PlainPublishes MessageKinds = 1 << iota
	Requests
)

// NoteMessage records the kind of a message that crosses the connection. It leaves out responses, and the system
// account, in which the servers repeat what gets lost.
func (p *Peer) NoteMessage(account string, m *Message) {
	kind := PlainPublishes
	if len(m.Reply) > 0 {
		kind = Requests
	}
	isNew := MessageKinds(p.noted.Load())&kind == 0
	if isNew && !isReplySubject(m.Subject) && !p.IsSystem(account) {
		p.noted.Or(uint32(kind))
	}
}

// TakeNoted returns what NoteMessage has recorded since the last call.
func (p *Peer) TakeNoted() MessageKinds { return MessageKinds(p.noted.Swap(0)) }
