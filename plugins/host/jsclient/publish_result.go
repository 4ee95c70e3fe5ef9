package jsclient

import (
	"errors"
	"net/http"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// PublishResult is what a protocol has to tell the publisher of a message that a stream captures.
type PublishResult uint8

// The results.
const (
	Accepted PublishResult = iota // the stream has stored the message, or a transform has dropped it on purpose
	NotNow                        // a retry can help: an outage, an election, a full stream or a rate limit
	Refused                       // no retry can help
)

// ClassifyPublish returns the result of a request to store a message. err is the error in the response body, or the
// reason why there is no response. An unknown error is NotNow, for which no message is given up.
func ClassifyPublish(body []byte, err error) PublishResult {
	if err == nil {
		return Accepted
	}
	cause, isResponse := errors.AsType[*api.Error](err)
	r, isRejection := rejection.Parse(body)
	switch {
	case !isResponse:
		return NotNow
	case isRejection && r.Kind == rejection.Refused:
		return Refused
	case IsTooLarge(err), cause.Is(api.ErrStreamRollupFailed), api.Exceeds(err, api.LimitMappedSubject):
		return Refused
	case cause.Is(api.ErrAccountResourcesExceeded): // the account is full, although the status blames the request
		return NotNow
	case cause.Status == http.StatusBadRequest:
		return Refused
	}
	return NotNow
}

// IsTooLarge reports whether a stream has refused a message for its size.
func IsTooLarge(err error) bool {
	return errors.Is(err, api.ErrStreamMessageExceedsMaximum) || errors.Is(err, api.ErrStreamHeaderExceedsMaximum) ||
		api.Exceeds(err, api.LimitMessageSize, api.LimitStoreRecord)
}
