package consumer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

var (
	errNoStream     = errors.New("no stream captures the subject, or its server cannot be reached")
	errNoPubAck     = errors.New("the response is not the acknowledgement of a stream")
	errStreamImport = errors.New(
		"a stream import carries no acknowledgement: a target behind one needs a service import")
)

// permanentError is a failure that the message itself causes. Any other failure is taken for an outage of the target.
type permanentError struct{ error }

func isPermanent(err error) bool {
	_, ok := errors.AsType[permanentError](err)
	return ok
}

// parseCopyResponse returns nil if a response says that a stream has the copy, and otherwise the reason why not.
func parseCopyResponse(block, body []byte) error {
	var ack struct {
		Stream string     `json:"stream"`
		Seq    *uint64    `json:"seq"`
		Error  *api.Error `json:"error"`
	}
	malformed := json.Unmarshal(body, &ack)
	status, _ := header.Status(block)
	switch {
	case malformed == nil && ack.Error != nil:
		return refusalBy(ack.Stream, ack.Error, body)
	case string(status) == forward.StatusWithheld:
		return errStreamImport
	case bytes.HasPrefix(status, []byte("503")):
		return errNoStream
	case bytes.HasPrefix(status, []byte("413")):
		return permanentError{fmt.Errorf("status %.512s", status)}
	case len(status) > 0:
		return fmt.Errorf("status %.512s", status)
	case malformed != nil || ack.Stream == "" || ack.Seq == nil:
		return errNoPubAck
	}
	return nil
}

// refusalBy describes the error in a publish ack. stream is empty if a transform on the way has sent it.
func refusalBy(stream string, cause *api.Error, body []byte) error {
	err := fmt.Errorf("%.512s", cause.Description)
	if stream != "" {
		err = fmt.Errorf("stream %.256q: %w", stream, err)
	}
	r, isRejection := rejection.Parse(body)
	isTooLarge := cause.Is(api.ErrStreamMessageExceedsMaximum) || cause.Is(api.ErrStreamHeaderExceedsMaximum) ||
		api.Exceeds(cause, api.LimitMessageSize, api.LimitMappedSubject, api.LimitStoreRecord)
	if isTooLarge || isRejection && r.Kind == rejection.Refused {
		return permanentError{err}
	}
	return err
}
