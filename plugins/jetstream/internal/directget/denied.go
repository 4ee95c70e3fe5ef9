package directget

import (
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// DeniedReason refuses a get for which HoldsDenied is true.
const DeniedReason = "Permissions Violation: a stream cannot store the response, since some messages are denied"

// HoldsDenied reports whether a stream has a message that the header block of a request says its requester must not
// read; see [rights.HiddenField].
func HoldsDenied(stream *engine.Stream, request []byte) bool {
	if len(request) == 0 {
		return false
	}
	denied := rights.ReadHidden(request)
	return len(denied) > 0 && len(stream.LastMatching(denied, 1, stream.State().Last, 1)) > 0
}
