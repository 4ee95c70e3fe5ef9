package transform

import (
	"time"
	"unicode/utf8"
)

// maxReason is the length in bytes at which the reason of a rejection or a failure is cut.
const maxReason = 1024

// changeSize is about the memory of one replacement or verdict, apart from its bytes.
const changeSize = 64

// limit is how far a transformer should go in one call.
type limit struct {
	bytes    int // 0 for no limit
	deadline time.Time
	reached  bool
}

// Size returns about how many bytes the results take, including those that were voided or truncated.
func (a *Answer) Size() int {
	return len(a.bytes) + (len(a.changes)+len(a.entries)+len(a.publications))*changeSize
}

// SetLimit tells [Answer.Yield] when to end the call: at that many bytes, or at the deadline unless it is zero. It is
// for a host that passes the rest of the batch to another call. Reset removes the limit.
func (a *Answer) SetLimit(bytes int, deadline time.Time) {
	a.limit = limit{bytes: bytes, deadline: deadline}
}

// Limit returns the size that SetLimit has set, or 0.
func (a *Answer) Limit() int { return a.limit.bytes }

// Yield reports whether the transformer must return now, and leave the remaining messages to the next call. A
// transformer whose output can be much larger than its input, or that can be slow, asks before each message.
func (a *Answer) Yield() bool {
	l := &a.limit
	if l.bytes > 0 && !l.reached && a.Answered() > 0 {
		l.reached = a.Size() >= l.bytes || !l.deadline.IsZero() && time.Until(l.deadline) <= 0
	}
	return l.reached
}

// Yielded reports whether Yield has returned true. The messages without a result have then not been looked at.
func (a *Answer) Yielded() bool { return a.limit.reached }

// addReason copies a reason, cut at a character boundary if it is too long.
func (a *Answer) addReason(reason string) span {
	from := len(a.bytes)
	if len(reason) <= maxReason {
		a.bytes = append(a.bytes, reason...)
		return span{from, len(a.bytes)}
	}
	const ellipsis = "..."
	end := maxReason - len(ellipsis)
	for end > 0 && !utf8.RuneStart(reason[end]) {
		end--
	}
	a.bytes = append(append(a.bytes, reason[:end]...), ellipsis...)
	return span{from, len(a.bytes)}
}
