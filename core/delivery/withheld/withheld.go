package withheld

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strconv"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Suffix follows the ack subject in a report to a consumer without acknowledgements.
const Suffix = ".withheld"

const (
	headerCause  = "Trellis-Withheld"
	headerSize   = "Trellis-Withheld-Size"
	headerDetail = "Trellis-Withheld-Detail"
	headerReader = "Trellis-Withheld-Reader"

	maxReason = 512 // bytes
	maxReader = 32  // bytes
)

// Cause says why a client did not get a message.
type Cause string

// The causes.
const (
	Dropped  Cause = "dropped"
	Rejected Cause = "rejected"
	Failed   Cause = "failed" // a transform gave no result, or has stopped the message at a limit
)

// Detail narrows a cause. It is empty if none applies, or if the report comes from release 0.12.
type Detail string

// The details.
const (
	Outage      Detail = "outage"     // Failed: a transform is down, slow or over a quota
	RateLimit   Detail = "rate-limit" // Failed: a rate limit has dropped or rejected the message
	ForThisUser Detail = "user"       // Rejected: the transform may pass the message for another user
	Denied      Detail = "denied"     // Failed: the reader's deny list covers the message
)

// DetailOf returns the detail of a failure that has met an obstacle. A cost limit has none, since a retry hardly helps.
func DetailOf(kind pipeline.ObstacleKind) Detail {
	switch kind {
	case pipeline.Outage:
		return Outage
	case pipeline.RateLimit:
		return RateLimit
	}
	return ""
}

// Report describes one withheld message.
type Report struct {
	Cause  Cause
	Detail Detail
	Reason string // empty for Dropped
	Size   int    // bytes that the message counts towards a pull request's max_bytes
	// Reader is the same for the clients that a server's transforms cannot tell apart. It is not empty after Parse.
	Reader string
}

// ReaderAt returns the reader of the messages that pass a hook point on a server. It does not show the names.
func ReaderAt(server string, at pipeline.HookPoint) string {
	sum := fnv.New64a()
	_, _ = fmt.Fprintf(sum, "%q %q %q %q", server, at.Account, at.Connection, at.Subscriber) // a hash cannot fail
	return strconv.FormatUint(sum.Sum64(), 36)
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
	if r.Detail != "" {
		w.Add(headerDetail, string(r.Detail))
	}
	if r.Reader != "" {
		w.Add(headerReader, r.Reader)
	}
	switch r.Cause {
	case Dropped:
		return w.End(), []byte("+ACK")
	case Rejected:
		return w.End(), []byte("+TERM " + r.Reason)
	}
	return w.End(), []byte("+WPI")
}

// Parse returns the report in the header block of an acknowledgement, without its reason, and whether there is one.
func Parse(block []byte) (r Report, ok bool) {
	r.Cause = Cause(header.Get(block, headerCause))
	if r.Cause != Dropped && r.Cause != Rejected && r.Cause != Failed {
		return Report{}, false
	}
	size, err := strconv.ParseUint(string(header.Get(block, headerSize)), 10, 31)
	r.Size = int(size)
	r.Detail = Detail(header.Get(block, headerDetail))
	reader := header.Get(block, headerReader)
	r.Reader = cmp.Or(string(reader[:min(len(reader), maxReader)]), "unknown")
	return r, err == nil
}
