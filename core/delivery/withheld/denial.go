package withheld

import "github.com/trellismq/trellis/internal/base/header"

// DeniedReason says that a deny list has kept a stored message from its reader.
const DeniedReason = "Permissions Violation: the subject of the stored message is denied"

// DeniedField has the stream sequence of the denied message in a [DenialNotice].
const DeniedField = "Trellis-Denied"

// NewDenial returns the report for a message that a reader's deny list covers. Its cause is Failed, so that a server
// which does not know its detail keeps the message.
func NewDenial(reader string) Report {
	return Report{Cause: Failed, Detail: Denied, Reason: DeniedReason, Reader: reader}
}

// DenialNotice returns the header block of the heartbeat that a mirror or source gets in place of a denied delivery.
// One that does not know DeniedField finds a gap in its deliveries.
func DenialNotice(streamSeq []byte, consumerSeq int64) []byte {
	w := header.Extend(nil, header.AppendStatus(nil, "100 Idle Heartbeat"))
	w.AddUint("Nats-Last-Consumer", uint64(consumerSeq))
	w.AddBytes(DeniedField, streamSeq)
	return w.End()
}
