package engine

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Errors that report the state of the engine or of a stream.
var (
	// ErrClosed reports that the engine was closed.
	ErrClosed = errors.New("engine was closed")
	// ErrDeleted reports that the stream was deleted.
	ErrDeleted = errors.New("stream was deleted")
	// ErrStopped wraps the failure of a write. The stream refuses changes until its store works again.
	ErrStopped = commit.ErrStopped
	// ErrUnreadable wraps the failure of a read from the stream's store.
	ErrUnreadable = storeio.ErrUnreadable
	// ErrSealed reports an attempt to add a message to a sealed stream or to remove one from it.
	ErrSealed = errors.New("stream is sealed")
	// ErrOutOfRange reports a request with a size, sequence or time that cannot be stored. Nothing has changed.
	ErrOutOfRange = errors.New("out of range")
)

// The two failures of a read. Both match ErrUnreadable.
var (
	// ErrUnavailable reports messages that cannot be read now. The reader must wait and try again.
	ErrUnavailable = storeio.ErrUnavailable
	// ErrLost reports messages of which every copy is damaged, or that an operator has declared lost. The reader may
	// pass over them; see [LostRange].
	ErrLost = storeio.ErrLost
)

// LostRange returns the sequences that an [ErrLost] is about. A reader continues after the last one.
func LostRange(err error) (storage.Range, bool) {
	lost, ok := errors.AsType[*storeio.LostError](err)
	if !ok {
		return storage.Range{}, false
	}
	return lost.Range, true
}

// Errors of replicated streams.
var (
	// ErrFollowing reports that this replica does not lead its stream. The request has changed nothing.
	ErrFollowing = errors.New("replica does not lead the stream")
	// ErrUnknown reports a request that may still take effect: the replica lost its leadership meanwhile, or the store
	// of any stream failed during the commit. A publisher must get no answer.
	ErrUnknown = commit.ErrUnknown
	// ErrIncomplete reports a replica that cannot be used until it has caught up with another.
	ErrIncomplete = errors.New("replica is incomplete")
)

// errLowOnSpace refuses messages while the store is nearly full. See storage.Gauge.
var errLowOnSpace = fmt.Errorf("%w: the remaining space is reserved for deletions", storage.ErrFull)

var errMarkerFreesNothing = fmt.Errorf("%w: this delete marker would free none; purge the key instead", storage.ErrFull)

// Reasons why a message is not stored.
var (
	ErrMaxMessages   = errors.New("maximum messages exceeded")
	ErrMaxBytes      = errors.New("maximum bytes exceeded")
	ErrMaxPerSubject = errors.New("maximum messages per subject exceeded")
	// ErrSequence reports a copied message whose sequence or source offset is not above the stream's. The stream has
	// already had the message, so this does not break a Chain.
	ErrSequence = errors.New("sequence is not above the last")
	// ErrOmitted, as the refusal OnArrival of a copied message, leaves the message out for good. Its Bookmark and its
	// Seq are stored without it, and it does not break a Chain. Internal use: only ingest transforms need it.
	ErrOmitted = errors.New("message was left out")
	// ErrChain reports that another message of the same Chain or atomic batch was rejected.
	ErrChain = errors.New("a related message was rejected")
	// ErrDuplicate reports an atomic batch with a message ID that is in the duplicate window, or occurs twice.
	ErrDuplicate = errors.New("duplicate message ID")
)

// LastSequenceError reports that the last sequence is not the expected one.
type LastSequenceError struct{ Last uint64 }

func (e *LastSequenceError) Error() string { return fmt.Sprintf("wrong last sequence: %d", e.Last) }

// LastIDError reports that the ID of the last message is not the expected one.
type LastIDError struct{ Last string }

func (e *LastIDError) Error() string { return "wrong last msg ID: " + e.Last }

// Reasons why a lookup returns no messages.
var (
	ErrNotFound = errors.New("no message found")
	ErrTooMany  = errors.New("too many results") // see Lookup.Subjects
	ErrNotYet   = errors.New("not durable yet")  // see Lookup.Now
)

// Errors of consumers.
var (
	ErrConsumerExists = errors.New("consumer already exists")
	ErrConsumerGone   = errors.New("consumer was deleted")
)
