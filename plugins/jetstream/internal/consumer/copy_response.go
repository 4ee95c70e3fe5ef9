package consumer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	stages "github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
)

var (
	errNoStream = errors.New("no stream captures the subject, or its server cannot be reached")
	errNoPubAck = errors.New("the response is not the acknowledgement of a stream")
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
		return refusalBy(ack.Stream, ack.Error)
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
func refusalBy(stream string, cause *api.Error) error {
	err := fmt.Errorf("%.512s", cause.Description)
	if stream != "" {
		err = fmt.Errorf("stream %.256q: %w", stream, err)
	}
	// A full store has the same error code as the last three, so only the text tells them apart.
	switch text := cause.Description; {
	case cause.Is(api.ErrStreamMessageExceedsMaximum), cause.Is(api.ErrStreamHeaderExceedsMaximum),
		text == "message too large", text == intake.ErrLongSubject.Description, isVerdict(text):
		return permanentError{err}
	}
	return err
}

// isVerdict reports whether the text of an error says that a transform has examined a message and rejected it.
func isVerdict(text string) bool {
	rest, isRejection := strings.CutPrefix(text, "rejected by ")
	_, reason, _ := strings.Cut(rest, ": ")
	return isRejection && !isTemporary(reason)
}

// isTemporary recognizes the documented reasons of a transform that is down, slow, or short of a quota. A response
// from another server has nothing but the text to tell them by.
func isTemporary(reason string) bool {
	switch reason {
	case stages.NoResult, stages.TimedOut, "plugin is not running", "process exited":
		return true
	}
	overRate := strings.HasPrefix(reason, "rate limit exceeded: ") && !strings.Contains(reason, "more than the burst")
	overBudget := strings.HasPrefix(reason, "account ") && strings.Contains(reason, " budgets.")
	return overRate || overBudget || strings.HasPrefix(reason, "CPU quota exceeded")
}
