package engine

import (
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Frontend is the protocol layer of one stream. Admit, Shrunk, Marker and Ready are called with the stream locked:
// they must be quick and must not call the stream. The other methods are called by one goroutine at a time.
type Frontend interface {
	// Admit returns an error if limits beyond the stream, such as the account's, have no room for size more bytes.
	// held is the stream's size in bytes, including uncommitted messages.
	Admit(size, held int64) error
	// Shrunk reports the stream's size in bytes after it has decreased, for whatever reason. A follower, which never
	// calls Admit, also reports increases.
	Shrunk(held int64)
	// Settled hands completed batches back, in the order of Append. Their stored messages are durable, unless
	// Settings.Deferred is set. It may run in the turn of Append, and may itself call Append.
	Settled(batches []*Batch)
	// Marker returns the header of the delete marker for an expired message that was the last of its subject, or false
	// if there should be none.
	Marker(subject, header []byte) (marker []byte, ok bool)
	// Ready reports that a consumer which was waiting may have messages to fetch. t is the caller's turn, or nil.
	Ready(c *Consumer, t *runqueue.Turn)
	// Happened reports an event, after the change that caused it is committed.
	Happened(e Event)
}

// durableFrontend is a Frontend that knows whether its stream must survive a restart.
type durableFrontend interface{ Durable() bool }

// updatedFrontend is a Frontend that keeps its own form of the configuration.
type updatedFrontend interface {
	// Updated reports that an update has passed its checks, and that the stream acts on it from now on. The commit
	// follows, and may fail. It is called with the stream locked.
	Updated(config []byte)
}

// movingFrontend is a Frontend that prepares the target of a move.
type movingFrontend interface{ MovingTo(store string) }

// reserveFrontend is a Frontend whose clients delete by publishing.
type reserveFrontend interface {
	// IsDeletion reports whether a message only says that the earlier ones of its subject are deleted. It is called
	// with the stream locked, and only while the store is low on space.
	IsDeletion(m *Message) bool
}

// replicatedFrontend is a Frontend that knows whether the other replicas have room.
type replicatedFrontend interface {
	// LacksRoom returns an error if too many of them have only their reserve left. It is called with the stream locked.
	LacksRoom() error
}

// contestedFrontend is a Frontend whose store another server may take over without notice.
type contestedFrontend interface {
	// Contested reports whether there are such servers. It is called with the stream locked.
	Contested() bool
	// NeedsConfirmation reports whether the outcomes of a batch hold only if this server still has the store. It is
	// called with the stream locked.
	NeedsConfirmation(b *Batch) bool
}

// Event is an unsolicited notification about a stream or one of its consumers.
type Event struct {
	Kind     EventKind
	Consumer *Consumer // nil for events of the stream
	Seq      uint64    // stream sequence of the message
	Position uint64    // consumer sequence of its first delivery; for Terminated, of the one that the client named
	Attempts int       // number of its deliveries
	Reason   string    // Terminated: the client's reason
	Err      error     // Stopped: the cause
	Marker   *Message  // Marked: the stored marker

	loadedUpTo uint64 // see LoadedUpTo
}

// LoadedUpTo returns, for the event Resumed, the last sequence that the store had. Internal use, as [FailedOutcome].
func LoadedUpTo(e Event) uint64 { return e.loadedUpTo }

// EventKind is the type of an event.
type EventKind uint8

// The kinds of events.
const (
	Stopped     EventKind = iota // the stream's store cannot be written, so appends fail
	Resumed                      // the store can be written again
	Exhausted                    // a message has reached the consumer's delivery limit
	Terminated                   // a client has terminated a message
	Disappeared                  // a pending message was removed from the stream
	Marked                       // a delete marker has replaced an expired message
	Deleted                      // the store has applied a deletion of the stream that it had not confirmed
)
