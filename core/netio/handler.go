package netio

import (
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Handler is the protocol side of a connection. Its methods are called by the goroutine that serves the connection.
//
// The bytes of one read form a batch: Ingest is called until it has consumed what it can, and then EndBatch.
type Handler interface {
	// Ingest handles the complete operations at the start of p, and returns the number of bytes consumed. They stay
	// valid until EndBatch.
	Ingest(p []byte) (n int, status Status)
	// Await blocks after Ingest has returned Parked, and returns More or Closed.
	Await() Status
	// EndBatch flushes the output of the batch.
	EndBatch()
	// Missing returns a lower bound for the length of the incomplete operation at the start of p.
	Missing(p []byte) int
	// Finish is the last call, with the read error if there was one. It returns once nothing writes to the transport.
	Finish(err error)
	// Link returns the state shared with the socket. It always returns the same pointer.
	Link() *Link
}

// Status tells the reader how to continue after Ingest.
type Status uint8

// The statuses.
const (
	More   Status = iota // offer the unconsumed bytes again when more have arrived
	Parked               // call Await, then offer the unconsumed bytes again
	Closed               // the connection is over
)

// Link is the state that a handler shares with its socket. It belongs to the goroutine that serves the connection.
// The handler sets the fields.
type Link struct {
	Outbox        *outbox.Outbox // the connection's output queue
	Established   bool           // the protocol handshake is over, so the poller may serve the connection
	BatchTime     int64          // when the latest batch began, in Unix nanoseconds
	LargePayloads bool           // the latest batch had large messages, so larger reads pay
	Reset         bool           // close with a TCP reset
	// WaitsForSlots lets heavy work wait for that of other connections. A route's must not: it carries heartbeats.
	WaitsForSlots bool
	// Lookahead is set if the latest batch has worked ahead of a transform, for which larger reads pay too. The larger
	// buffer is charged to it.
	Lookahead *budget.Server
	// HeldUntil is when a wait of the handler last kept the socket from being read. Any goroutine may read it.
	HeldUntil atomic.Int64

	batch     *PollBatch
	turn      *runqueue.Turn // nil unless it has been offered tasks outside a poll batch, or is borrowed
	work      work
	socket    socket      // nil until the connection is served
	handling  atomic.Bool // bytes may have left the socket, and their batch has not ended
	encrypted bool
}

// Encrypted reports whether the connection is served over TLS.
func (l *Link) Encrypted() bool { return l.encrypted }

// HasHungUp reports whether the peer is known to have closed its side, even if input is still unread. Other
// goroutines may call it once the connection is served, but the answer means nothing after its end.
func (l *Link) HasHungUp() bool { return l.socket != nil && l.socket.hasHungUp() }

// InputState says whether the handler has finished with all input that has arrived.
type InputState uint8

// The states.
const (
	InputUnknown InputState = iota // the handler is idle, but the socket cannot tell whether it has more
	InputHandled
	InputPending
)

// InputState may be called like HasHungUp.
func (l *Link) InputState() InputState {
	state := InputUnknown
	if l.socket != nil {
		state = l.socket.unreadInput()
	}
	if l.handling.Load() { // this comes second, since input moves from the socket to the handler
		return InputPending
	}
	return state
}

// PollBatch returns the batch in which the poller serves the connection, or nil if it has its own goroutine.
func (l *Link) PollBatch() *PollBatch { return l.batch }

// Alone reports whether the connection is the only one in its poll batch.
func (l *Link) Alone() bool { return l.batch != nil && l.batch.size == 1 }

// Detach keeps the current goroutine for this connection and moves the other polled connections to a new one. A
// handler calls it before it blocks or starts long work. It ends what [Link.Work] has announced, and the turn.
func (l *Link) Detach() {
	l.endWork()
	l.takeTurn().End()
	if b := l.batch; b != nil {
		l.batch = nil
		b.handOff()
	}
}

// PollBatch is the set of connections that one poll found readable. One goroutine serves them in turn.
type PollBatch struct {
	// Deferred is flushed after the last connection, so that their output for one receiver takes one write.
	Deferred outbox.Deferred

	size    int            // number of connections
	busy    bool           // the poller has enough to do, and many connections share the cost of a wake-up
	turn    *runqueue.Turn // nil unless it has been offered tasks
	handOff func()         // continues the batch on another goroutine
	// workDeadline is the time of the work slots from which all work is heavy. It is 0 until the first work.
	workDeadline time.Duration
}
