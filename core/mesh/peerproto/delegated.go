package peerproto

import "bytes"

// delegatedMark ends the queue list of a message that is sent on someone's behalf. No list of three or more groups
// repeats its last. An audience and the mark of a split message follow it.
const delegatedMark = "~ $ $"

// DelegatedMarkSize is the most that [AppendDelegated] adds, in bytes.
const DelegatedMarkSize = len(" " + delegatedMark)

// AppendDelegated marks a queue list, which may be empty, as that of a message that must not become a command.
func AppendDelegated(queues []byte) []byte {
	if len(queues) > 0 {
		queues = append(queues, ' ')
	}
	return append(queues, delegatedMark...)
}

// CutDelegated returns a queue list without the mark of [AppendDelegated], and reports whether it had one.
func CutDelegated(queues []byte) (rest []byte, found bool) {
	if string(queues) == delegatedMark {
		return nil, true
	}
	return bytes.CutSuffix(queues, []byte(" "+delegatedMark))
}
