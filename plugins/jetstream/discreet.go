package jetstream

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// clientError is the error of the API that a client is told for any other.
func clientError(err error, instead *api.Error) *api.Error {
	return api.AsError(discreet(err), instead)
}

// discreet takes a driver's own words out of an error: they name hosts, users and paths, and are for the log.
func discreet(err error) error {
	var damage *storage.DamageError
	switch {
	case errors.Is(err, engine.ErrSealed):
		return api.ErrStreamSealed
	case errors.Is(err, engine.ErrStopped), errors.Is(err, storage.ErrStopped):
		for _, why := range []error{storage.ErrFull, storage.ErrFenced, storage.ErrTooLarge} {
			if errors.Is(err, why) {
				return fmt.Errorf("%w: %w", engine.ErrStopped, why)
			}
		}
		return fmt.Errorf("%w: its store cannot be written", engine.ErrStopped)
	case errors.As(err, &damage):
		return fmt.Errorf("%w: it is damaged from %d to %d", engine.ErrUnreadable, damage.Range.First, damage.Range.Last)
	case errors.Is(err, engine.ErrUnreadable):
		return engine.ErrUnreadable
	}
	return err
}
