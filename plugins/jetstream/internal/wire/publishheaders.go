package wire

import "github.com/trellismq/trellis/internal/base/header"

// PublishHeaders holds the values of the headers that control how a message is stored. The slices point into the
// message's header block. An empty value means the same as a missing header.
type PublishHeaders struct {
	MsgID, MQTTReceipt []byte

	ExpectedStream         []byte
	ExpectedLastSeq        []byte
	ExpectedLastSubjectSeq []byte
	ExpectedLastSubject    []byte
	ExpectedLastMsgID      []byte

	Rollup, TTL, Increment, StreamSource []byte
	Schedule, Scheduler, ScheduleNext    []byte
	BatchID, BatchSequence, BatchCommit  []byte

	// HasTransient is set if the block has a status or HeaderRequestInfo. Neither is stored; see [StripTransient].
	HasTransient bool
}

// Parse fills in the headers found in a block. Names are case-sensitive, and the first of several values counts.
func (h *PublishHeaders) Parse(block []byte) {
	_, h.HasTransient = header.Status(block)
	for name, value := range header.Fields(block) {
		if field := h.field(name); field != nil && *field == nil {
			*field = value
		} else if isRequestInfo(name) {
			h.HasTransient = true
		}
	}
}

// Conditional reports whether the message replaces others or is stored only if an expectation holds.
func (h *PublishHeaders) Conditional() bool {
	return len(h.Rollup)+len(h.ExpectedStream)+len(h.ExpectedLastSeq)+len(h.ExpectedLastSubjectSeq)+
		len(h.ExpectedLastSubject)+len(h.ExpectedLastMsgID) > 0
}

// field returns the field that holds the named header, or nil.
func (h *PublishHeaders) field(name []byte) *[]byte {
	switch string(name) {
	case HeaderMsgID:
		return &h.MsgID
	case HeaderMQTTReceipt:
		return &h.MQTTReceipt
	case HeaderExpectedStream:
		return &h.ExpectedStream
	case HeaderExpectedLastSeq:
		return &h.ExpectedLastSeq
	case HeaderExpectedLastSubjectSeq:
		return &h.ExpectedLastSubjectSeq
	case HeaderExpectedLastSubject:
		return &h.ExpectedLastSubject
	case HeaderExpectedLastMsgID:
		return &h.ExpectedLastMsgID
	case HeaderRollup:
		return &h.Rollup
	case HeaderTTL:
		return &h.TTL
	case HeaderIncrement:
		return &h.Increment
	case HeaderStreamSource:
		return &h.StreamSource
	case HeaderSchedule:
		return &h.Schedule
	case HeaderScheduler:
		return &h.Scheduler
	case HeaderScheduleNext:
		return &h.ScheduleNext
	case HeaderBatchID:
		return &h.BatchID
	case HeaderBatchSequence:
		return &h.BatchSequence
	case HeaderBatchCommit:
		return &h.BatchCommit
	}
	return nil
}

// StripTransient returns a copy of a block without its status and HeaderRequestInfo. The copy is empty if no other
// field remains.
func StripTransient(block []byte) []byte { return header.AppendWithout(nil, block, isRequestInfo) }

func isRequestInfo(name []byte) bool { return string(name) == HeaderRequestInfo }
