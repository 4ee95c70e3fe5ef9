package rejection

import (
	"encoding/json"
	"fmt"
	"strings"
)

const (
	prefix    = "rejected by "
	separator = ": "
	errorCode = 10077 // of the JetStream API
)

// Kind says whether a retry of a rejected message can help.
type Kind uint8

// The kinds.
const (
	Refused     Kind = iota // the message is the cause
	Unavailable             // the transform is down, slow, or over a quota or rate limit
)

// String returns the kind's name in a publish ack.
func (k Kind) String() string {
	if k == Refused {
		return "refused"
	}
	return "unavailable"
}

// Because returns the cause of this kind with a reason.
func (k Kind) Because(reason string) Cause { return Cause{Kind: k, Reason: reason} }

// Cause is why a message has not passed a transform.
type Cause struct {
	Kind   Kind
	Reason string
}

// At returns the rejection by a transform for this cause.
func (c Cause) At(transform string) Rejection { return Rejection{By: transform, Cause: c} }

// Rejection is the error for a message that the transform By has rejected. By is empty if there is none.
type Rejection struct {
	By string
	Cause
}

// Error returns the text.
func (r Rejection) Error() string { return Text(r.By, r.Reason) }

// Text returns the text of a rejection.
func Text(by, reason string) string { return prefix + by + separator + reason }

// PartsLimit returns the part of a reason that names the limit of a split.
func PartsLimit(parts int) string {
	return fmt.Sprintf("a message may be split into at most %d parts", parts)
}

// The reasons, or their ends, with which a transform fails at its limit of work for one message.
const (
	OverCostLimit = "the expression exceeds the cost limit"
	OutOfFuel     = "out of fuel"
)

// IsCostLimit reports whether the reason of a failure is one of those.
func (c Cause) IsCostLimit() bool {
	return strings.HasSuffix(c.Reason, OverCostLimit) || c.Reason == OutOfFuel
}

// IsText reports whether a text is that of a rejection.
func IsText(text string) bool { return strings.HasPrefix(text, prefix) }

// IsQuotedIn reports whether the text of an error contains that of a rejection.
func IsQuotedIn(text string) bool { return strings.Contains(text, prefix) }

// WithoutReason cuts the text of an error after the name of the transform, if it contains a rejection.
func WithoutReason(text string) string {
	before, after, found := strings.Cut(text, prefix)
	if !found {
		return text
	}
	name, _, _ := strings.Cut(after, separator)
	return before + prefix + name
}

// AppendAck appends the publish ack for a rejection with this text, by a transform in front of the stream.
func AppendAck(dst []byte, text string, kind Kind) []byte {
	description, _ := json.Marshal(text) // a string always encodes
	dst = fmt.Appendf(dst, `{"error":{"code":503,"err_code":%d,"description":%s}`, errorCode, description)
	return append(AppendKind(dst, text, kind), '}')
}

// AppendKind appends a comma and the member of a publish ack that has the kind, unless [Parse] infers that kind from
// the ack's text. The published schema of an ack allows no further member.
func AppendKind(dst []byte, text string, kind Kind) []byte {
	if _, reason, _ := strings.Cut(text, separator); defaultKind(reason) == kind {
		return dst
	}
	return fmt.Appendf(dst, `,"rejection":%q`, kind.String())
}

// Parse returns the rejection in the body of a response, if it has one. An unknown kind counts as Unavailable, for
// which no message is given up.
func Parse(body []byte) (r Rejection, ok bool) {
	var ack struct {
		Error struct {
			Code        int    `json:"err_code"`
			Description string `json:"description"`
		} `json:"error"`
		Kind string `json:"rejection"`
	}
	malformed := json.Unmarshal(body, &ack)
	rest, isRejection := strings.CutPrefix(ack.Error.Description, prefix)
	if malformed != nil || ack.Error.Code != errorCode || !isRejection {
		return r, false
	}
	r.By, r.Reason, _ = strings.Cut(rest, separator)
	switch ack.Kind {
	case "":
		r.Kind = defaultKind(r.Reason)
	case Refused.String():
		r.Kind = Refused
	default:
		r.Kind = Unavailable
	}
	return r, true
}

// defaultKind is the kind of an ack that has none. Servers of different releases must agree on it.
func defaultKind(reason string) Kind {
	switch reason {
	case "no answer", "timeout", "plugin is not running", "process exited":
		return Unavailable
	}
	overRate := strings.HasPrefix(reason, "rate limit exceeded: ") && !strings.Contains(reason, "more than the burst")
	overBudget := strings.HasPrefix(reason, "account ") && strings.Contains(reason, " budgets.")
	if overRate || overBudget || strings.HasPrefix(reason, "CPU quota exceeded") {
		return Unavailable
	}
	return Refused
}
