package jetstream

import (
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// An error that says that a stream or the cluster is unavailable also says that the request has changed nothing. Once
// that is not certain, the client gets wire.ErrOutcomeUnknown instead.

// isUnavailable reports whether an error says that no server could serve a request.
func isUnavailable(err error) bool {
	return errors.Is(err, api.ErrClusterNotAvailable) || errors.Is(err, api.ErrStreamOffline) ||
		errors.Is(err, api.ErrStreamOfflineReason)
}

// afterChange returns the error for a request that has failed after it may have changed something. err may be nil.
func afterChange(err error) error {
	if isUnavailable(err) {
		return wire.ErrOutcomeUnknown
	}
	return err
}

// finalError returns the error that replaces the result of a request's last attempt, or nil if that result stands.
func (f *forwardedRequest) finalError(last outcome, err error) error {
	if !f.inDoubt {
		return err
	}
	if err != nil || !last.Failed {
		return afterChange(err)
	}
	var response api.Response
	_ = json.Unmarshal(last.Body, &response) // without an error in it, the result stands
	if response.Error != nil && isUnavailable(response.Error) {
		return wire.ErrOutcomeUnknown
	}
	return nil
}
