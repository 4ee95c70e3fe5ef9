package pipeline

import (
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// NoResult is the reason given for a message that is rejected because its transform returned no result.
const NoResult = "no answer"

// Causes of failures that a transform does not report itself.
var (
	Unanswered = rejection.Unavailable.Because(NoResult)
	TimedOut   = rejection.Unavailable.Because("timeout")
	// ExcessOutput is for a result with too many messages, or one that is too large.
	ExcessOutput = rejection.Refused.Because(NoResult)
)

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
