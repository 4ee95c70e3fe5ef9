package pipeline

import (
	"fmt"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// NoResult is the reason given for a message that is rejected because its transform returned no result.
const NoResult = "no answer"

// Causes of failures that a transform does not report itself.
var (
	Unanswered = rejection.Unavailable.Because(NoResult)
	TimedOut   = rejection.Unavailable.Because("timeout")
	// ExcessOutput is for a result with a message that is too large.
	ExcessOutput = rejection.Refused.Because(NoResult + ": a message of the transform exceeds max_payload")
	// TooManyParts is for a result that makes more than MaxOutputs of a message.
	TooManyParts = rejection.Refused.Because(NoResult + ": " + rejection.PartsLimit(MaxOutputs))
	// OversizedSplit is for a result of which [IsOversizedSplit] is true.
	OversizedSplit = rejection.Refused.Because(fmt.Sprintf(
		"%s: the parts of a message may together have at most %d times max_payload", NoResult, transform.MostExpansion))
)

// IsOversizedSplit reports whether the parts of a result need too much memory. The size of the answer does not show
// that, because each part gets a copy of what it leaves unchanged. maxPayload is negative for no limit.
func IsOversizedSplit(r *transform.Result, original transform.Message, maxPayload int64) bool {
	if r.Messages <= transform.MostExpansion || maxPayload < 0 {
		return false
	}
	var size int64
	for n := range r.Messages {
		part := r.Message(n, original)
		size += int64(len(part.Header) + len(part.Payload))
	}
	return size/transform.MostExpansion > maxPayload
}

// Fail replaces the result for a message by a failure.
func Fail(answer *transform.Answer, message int, cause rejection.Cause) {
	answer.Fail(message, cause.Reason)
	if cause.Kind == rejection.Unavailable {
		answer.MarkTemporary(message)
	}
}

// FailRest fails the messages of a batch of n that come after the answered ones.
func FailRest(answer *transform.Answer, n int, cause rejection.Cause) {
	answer.Truncate(answer.Answered())
	for i := answer.Answered(); i < n; i++ {
		answer.Skip()
		Fail(answer, i, cause)
	}
}

// CauseOf returns why a result is a rejection or a failure.
func CauseOf(r *transform.Result) rejection.Cause {
	reason := string(r.Reason())
	switch {
	case r.Verdict == transform.Unanswered && reason == "":
		return Unanswered
	case r.Temporary():
		return rejection.Unavailable.Because(reason)
	}
	return rejection.Refused.Because(reason)
}
