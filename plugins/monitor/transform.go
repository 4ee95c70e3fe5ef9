package monitor

import "time"

// Transform holds the statistics of a transform since the program started.
type Transform struct {
	Name   string
	Driver string
	// Hooks and Subjects are its options on and subjects, each with spaces between its values.
	Hooks, Subjects string
	// How it applies to a message, if that was requested: see TransformInfo.
	On, Subject, DependsOn, Answer string
	Becomes                        []string
	// Calls and Messages count the transformer's calls and their messages.
	Calls, Messages uint64
	// Failures counts calls that left messages without a result, and Quarantined the messages that caused a failure.
	Failures, Quarantined uint64
	// Verdicts counts the messages by their result: unchanged, replaced, dropped, rejected or failed.
	Verdicts Verdicts
	// CallTime and MessageTime are averages, 0 when nothing was measured.
	CallTime, MessageTime time.Duration
	// VersionCallTime is CallTime for the running version alone.
	VersionCallTime time.Duration
	Recent          Recent
}

// Recent describes the latest messages of a transform's running version, of which there are at most 64.
type Recent struct {
	Messages uint64 `json:"messages"`
	Refused  uint64 `json:"refused"` // dropped or rejected
}

// Rejection is a transform's rejection of a message.
type Rejection struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
}

// Verdicts counts messages by a transform's verdict. Failed messages got none.
type Verdicts struct {
	Unchanged uint64 `json:"unchanged"`
	Replaced  uint64 `json:"replaced"`
	Dropped   uint64 `json:"dropped"`
	Rejected  uint64 `json:"rejected"`
	Failed    uint64 `json:"failed"`
}

func (v Verdicts) byName() map[string]uint64 {
	return map[string]uint64{
		"unchanged": v.Unchanged, "replaced": v.Replaced, "dropped": v.Dropped, "rejected": v.Rejected,
		"failed": v.Failed,
	}
}

// transforms returns the active transforms.
func (s *Source) transforms() []Transform {
	if s.Transforms == nil {
		return nil
	}
	return s.Transforms()
}

// transformMetrics are the metrics of a transform.
var transformMetrics = []metric[*Transform]{
	{"calls", "Calls of the transform.", counter, func(t *Transform) float64 { return float64(t.Calls) }},
	{"messages", "Messages passed to the transform.", counter, func(t *Transform) float64 {
		return float64(t.Messages)
	}},
	{"failures", "Calls that left messages without a result.", counter, func(t *Transform) float64 {
		return float64(t.Failures)
	}},
	{"quarantined", "Messages on which the transform failed.", counter, func(t *Transform) float64 {
		return float64(t.Quarantined)
	}},
	{"call_seconds", "Average call duration in seconds.", gauge, func(t *Transform) float64 {
		return t.CallTime.Seconds()
	}},
	{"message_seconds", "Average time per message in seconds.", gauge, func(t *Transform) float64 {
		return t.MessageTime.Seconds()
	}},
}
