package wire

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrOutcomeUnknown answers a request that has taken effect, or still may. It has the number of
// api.ErrClusterNotAvailable, after which clients repeat a request, but the status of a timeout.
var ErrOutcomeUnknown = &api.Error{
	Status:      http.StatusGatewayTimeout,
	Code:        api.ErrClusterNotAvailable.Code,
	Description: "the outcome is unknown: the request may have taken effect, or may do so later",
}

// ClientError converts any error to the API error that a client receives. An error that is not an API error becomes
// the description of fallback. A wait that was given up is no refusal, since the store completes what it was sent.
func ClientError(err error, fallback *api.Error) *api.Error {
	public := Redact(err)
	if errors.Is(public, context.Canceled) || errors.Is(public, context.DeadlineExceeded) {
		return ErrOutcomeUnknown
	}
	return api.AsError(public, fallback)
}

// PublishError converts the reason why a message was rejected to the API error that its publisher receives.
func PublishError(err error) *api.Error {
	var sequence *engine.LastSequenceError
	var id *engine.LastIDError
	switch {
	case errors.As(err, &sequence):
		return api.ErrStreamWrongLastSequence.With(sequence.Last)
	case errors.As(err, &id):
		return api.ErrStreamWrongLastMsgID.With(id.Last)
	case errors.Is(err, engine.ErrDuplicate):
		return api.ErrAtomicPublishContainsDuplicateMessage
	}
	return ClientError(err, api.ErrStreamStoreFailed)
}

// LeadershipEnded reports whether a write failed because the replica does not lead its stream any more. The next leader
// takes the work over.
func LeadershipEnded(err error) bool {
	return errors.Is(err, engine.ErrFollowing) || errors.Is(err, engine.ErrUnknown) ||
		errors.Is(err, engine.ErrIncomplete)
}

// DescribeUnavailable tells a client why messages are unavailable and what to do, without the driver's own text.
func DescribeUnavailable(err error) string {
	which, why := "messages", "the store does not return them"
	remedy := "they are read again when the store works"
	if diagnosis.Of(err).Loss != "" {
		remedy = engine.Remedy + " or `trellis doctor`"
	}
	if damage, ok := errors.AsType[*storage.DamageError](err); ok {
		which = fmt.Sprintf("messages %d to %d", damage.Range.First, damage.Range.Last)
		why = "this copy is damaged, and another could not be read"
		if damage.Missing {
			why = "their file or object is missing"
		}
	} else if errors.Is(err, storage.ErrRemote) {
		why = storage.ErrRemote.Error()
	}
	return fmt.Sprintf("%s are unavailable: %s; %s", which, why, remedy)
}

// Redact removes a storage driver's own text from an error. That text names hosts, users and paths, and belongs in the
// log only.
func Redact(err error) error {
	var damage *storage.DamageError
	switch {
	case errors.Is(err, engine.ErrUnknown):
		return ErrOutcomeUnknown
	case LeadershipEnded(err):
		return api.ErrClusterNotAvailable
	case errors.Is(err, engine.ErrSealed):
		return api.ErrStreamSealed
	case errors.Is(err, engine.ErrUnknownSubject):
		return err
	case errors.Is(err, engine.ErrStopped), errors.Is(err, storage.ErrStopped):
		for _, cause := range []error{storage.ErrFull, storage.ErrFenced, storage.ErrTooLarge, storage.ErrRemote} {
			if errors.Is(err, cause) {
				return fmt.Errorf("%w: %w", engine.ErrStopped, cause)
			}
		}
		if errors.Is(err, engine.ErrUnavailable) {
			return fmt.Errorf("%w: %s", engine.ErrStopped, DescribeUnavailable(err))
		}
		return fmt.Errorf("%w: its store cannot be written", engine.ErrStopped)
	case errors.As(err, &damage) && errors.Is(err, engine.ErrUnavailable):
		return fmt.Errorf("%w: %s", engine.ErrUnavailable, DescribeUnavailable(err))
	case errors.Is(err, engine.ErrLost) && (damage == nil || damage.Missing):
		lost, _ := engine.LostRange(err) // jsclient.LostRange reads this text and the next
		return fmt.Errorf("%w from %d to %d", engine.ErrLost, lost.First, lost.Last)
	case damage != nil:
		if lost, ok := engine.LostRange(err); ok { // another replica may have the rest of the damaged range
			damage = &storage.DamageError{Range: lost}
		}
		return fmt.Errorf("%w: it is damaged from %d to %d",
			engine.ErrUnreadable, damage.Range.First, damage.Range.Last)
	case errors.Is(err, storage.ErrRemote):
		return fmt.Errorf("%w: %w", engine.ErrUnreadable, storage.ErrRemote)
	case errors.Is(err, engine.ErrUnreadable):
		return engine.ErrUnreadable
	}
	return err
}
