package api

// DeliverPolicy selects a consumer's first message.
type DeliverPolicy uint8

// The deliver policies.
const (
	DeliverAll DeliverPolicy = iota
	DeliverLast
	DeliverNew
	DeliverByStartSequence
	DeliverByStartTime
	DeliverLastPerSubject
)

// AckPolicy defines what acknowledges a message.
type AckPolicy uint8

// The ack policies.
const (
	AckNone        AckPolicy = iota // its delivery
	AckAll                          // an acknowledgement of it or of a later one
	AckExplicit                     // an acknowledgement of its own
	AckFlowControl                  // a response to later flow control
)

// ReplayPolicy sets the rate at which stored messages are delivered.
type ReplayPolicy uint8

// The replay policies.
const (
	ReplayInstant  ReplayPolicy = iota
	ReplayOriginal              // at the pace at which they were stored
)

// PriorityPolicy selects which of several pull requests is served.
type PriorityPolicy uint8

// The priority policies.
const (
	PriorityNone        PriorityPolicy = iota // round-robin
	PriorityOverflow                          // those whose thresholds are met
	PriorityPinned                            // those of one client, while it keeps pulling
	PriorityPrioritized                       // those with the lowest number
)

var (
	deliverPolicies  = words{"all", "last", "new", "by_start_sequence", "by_start_time", "last_per_subject"}
	ackPolicies      = words{"none", "all", "explicit", "flow_control"}
	replayPolicies   = words{"instant", "original"}
	priorityPolicies = words{"none", "overflow", "pinned_client", "prioritized"}
)

// String returns the name in the API.
func (p DeliverPolicy) String() string  { return deliverPolicies[p] }
func (p AckPolicy) String() string      { return ackPolicies[p] }
func (p ReplayPolicy) String() string   { return replayPolicies[p] }
func (p PriorityPolicy) String() string { return priorityPolicies[p] }

// MarshalText implements encoding.TextMarshaler.
func (p DeliverPolicy) MarshalText() ([]byte, error)  { return []byte(p.String()), nil }
func (p AckPolicy) MarshalText() ([]byte, error)      { return []byte(p.String()), nil }
func (p ReplayPolicy) MarshalText() ([]byte, error)   { return []byte(p.String()), nil }
func (p PriorityPolicy) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. "undefined" is read as all.
func (p *DeliverPolicy) UnmarshalText(text []byte) error {
	if string(text) == "undefined" {
		*p = DeliverAll
		return nil
	}
	v, err := deliverPolicies.find("deliver policy", text)
	*p = DeliverPolicy(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *AckPolicy) UnmarshalText(text []byte) error {
	v, err := ackPolicies.find("ack policy", text)
	*p = AckPolicy(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *ReplayPolicy) UnmarshalText(text []byte) error {
	v, err := replayPolicies.find("replay policy", text)
	*p = ReplayPolicy(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *PriorityPolicy) UnmarshalText(text []byte) error {
	v, err := priorityPolicies.find("priority policy", text)
	*p = PriorityPolicy(v)
	return err
}
