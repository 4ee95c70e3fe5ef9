package withheld

import "github.com/trellismq/trellis/internal/base/header"

// DeniedReason says that a deny list has kept a stored message from its reader.
const DeniedReason = "Permissions Violation: the subject of the stored message is denied"

// The field of a [Notice] says why a message is missing, and has its stream sequence.
const (
	DeniedField = "Trellis-Denied" // a deny list covers it
	FailedField = "Trellis-Failed" // a transform has failed on it
)

// NewDenial returns the report for a message that a reader's deny list covers. Its cause is Failed, so that a server
// which does not know its detail keeps the message.
func NewDenial(reader string) Report {
	return Report{Cause: Failed, Detail: Denied, Reason: DeniedReason, Reader: reader}
}

// Notice returns the header block of the heartbeat that a mirror or source gets in place of a delivery. One that does
// not know the field finds a gap in its deliveries.
func Notice(field string, streamSeq []byte, consumerSeq int64) []byte {
	w := header.Extend(nil, header.AppendStatus(nil, "100 Idle Heartbeat"))
	w.AddUint("Nats-Last-Consumer", uint64(consumerSeq))
	w.AddBytes(field, streamSeq)
	return w.End()
}
