package withheld

import (
	"strconv"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Suffix follows the ack subject in a report to a consumer without acknowledgements.
const Suffix = ".withheld"

const (
	headerCause = "Trellis-Withheld"
	headerSize  = "Trellis-Withheld-Size"

	maxReason = 512 // bytes
)

// Cause says why a client did not get a message.
type Cause string

// The causes.
const (
	Dropped  Cause = "dropped"
	Rejected Cause = "rejected"
	Failed   Cause = "failed" // a transform with on_error: reject gave no result
)

// Report describes one withheld message.
type Report struct {
	Cause  Cause
	Reason string // empty for Dropped
	Size   int    // bytes that the message counts towards a pull request's max_bytes
}

// NewRejection returns the report for a message that a transform has rejected, or has failed on.
func NewRejection(transform, reason string, failed bool) Report {
	r := Report{Cause: Rejected, Reason: rejection.Text(transform, reason[:min(len(reason), maxReason)])}
	if failed {
		r.Cause = Failed
	}
	return r
}

// Encode returns the header block and the body of the report.
func (r *Report) Encode() (block, body []byte) {
	w := header.New(nil)
	w.Add(headerCause, string(r.Cause))
	w.AddUint(headerSize, uint64(r.Size))
	switch r.Cause {
	case Dropped:
		return w.End(), []byte("+ACK")
	case Rejected:
		return w.End(), []byte("+TERM " + r.Reason)
	}
	return w.End(), []byte("+WPI")
}

// Parse returns the cause and size in the header block of an acknowledgement, and whether it is a report.
func Parse(block []byte) (cause Cause, size int, ok bool) {
	cause = Cause(header.Get(block, headerCause))
	if cause != Dropped && cause != Rejected && cause != Failed {
		return "", 0, false
	}
	n, err := strconv.ParseUint(string(header.Get(block, headerSize)), 10, 31)
	return cause, int(n), err == nil
}
