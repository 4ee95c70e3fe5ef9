package wire

import "github.com/trellismq/trellis/internal/base/header"

// Headers about the messages that a stream's limits have removed before a reader got them.
const (
	// HeaderCountMissed asks for the count. When a mirror or source creates or resets its consumer, the value is the
	// sequence after which to count. In a request for a consumer's info, it is ignored.
	HeaderCountMissed = "Trellis-Count-Missed"
	// HeaderNewReader identifies a new mirror or source, so that the upstream remembers where it starts.
	HeaderNewReader = "Trellis-New-Reader"
	// HeaderResumedReader identifies one that has restarted before its first message. The count begins at that start.
	HeaderResumedReader = "Trellis-Resumed-Reader"
	// HeaderMissed has the count, in the response and in later heartbeats and flow control requests.
	HeaderMissed = "Trellis-Missed"
	// HeaderLastMissed has the highest sequence that was counted.
	HeaderLastMissed = "Trellis-Last-Missed"
)

// AddMissed adds HeaderMissed and HeaderLastMissed.
func AddMissed(w *header.Writer, messages, last uint64) {
	w.AddUint(HeaderMissed, messages)
	w.AddUint(HeaderLastMissed, last)
}
