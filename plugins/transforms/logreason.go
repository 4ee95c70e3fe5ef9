package transforms

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// driverFailed stands in the log for an error text that a driver has written.
const driverFailed = "the driver has returned an error"

// logReason returns the part of an error that the log may show. A driver's own text may quote the message, so only the
// quarantine has it. A runtime's errors are shown without the parts that it has marked.
func (s *stage) logReason(err error) string {
	text, marked := redact.Summary(err)
	switch {
	case marked:
		return text
	case errors.Is(err, errInvalidSubject), errors.Is(err, errSubject): // the subject may be made of the payload
		return publicCause(err).Reason
	case errors.As(err, new(*frame.FailureError)):
		return driverFailed
	case errors.As(err, new(*tenure.Panic)):
		return "panic"
	case errors.Is(err, errInvalidHeader), errors.Is(err, errInvalidResult), errors.Is(err, errReserved),
		errors.Is(err, context.Canceled), blamesNoMessage(err), s.origin != "":
		return text
	}
	return driverFailed
}

// logReasonWithHint is logReason for a quarantined message. It names the command that shows what is omitted.
func (s *stage) logReasonWithHint(err error) string {
	logged := s.logReason(err)
	if logged == err.Error() {
		return logged
	}
	return logged + " (details: trellis plugin quarantine '" + s.config.Name + "')"
}
