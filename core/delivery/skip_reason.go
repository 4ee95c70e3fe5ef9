package delivery

// skipReason says why a destination does not get a message.
type skipReason uint8

const (
	deliverable skipReason = iota
	skipNoEcho
	skipUnsubscribed
	skipDenied
	skipStoredDenied
	skipCongested
	skipLimit
	skipClosed
	skipAudience
	skipCommand
)

// String returns the text used in message traces.
func (r skipReason) String() string {
	return [...]string{
		deliverable:      "",
		skipNoEcho:       "Not delivered because of no echo",
		skipUnsubscribed: "Not delivered because subscription is closed",
		skipDenied:       "Not delivered because subscription denies this subject",
		skipStoredDenied: "Not delivered because subscription denies this subject",
		skipCongested:    "Not delivered because fast producer not stalled and consumer is slow",
		skipLimit:        "Not delivered because auto-unsubscribe exceeded",
		skipClosed:       "Not delivered because client is closed",
		skipAudience:     "Not delivered because the stream gets the message separately",
		skipCommand:      "Not delivered because a message that is sent for another cannot be a command",
	}[r]
}
