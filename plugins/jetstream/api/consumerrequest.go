package api

import "time"

// ConsumerCreateRequest asks for a consumer to be created, updated, or either.
type ConsumerCreateRequest struct {
	Stream   string         `json:"stream_name"`
	Config   ConsumerConfig `json:"config"`
	Action   ConsumerAction `json:"action,omitempty"`
	Pedantic bool           `json:"pedantic,omitempty"` // nothing in the configuration may be corrected
}

// ConsumerAction restricts a create request to creating or to updating.
type ConsumerAction uint8

const (
	CreateOrUpdate ConsumerAction = iota
	CreateOnly
	UpdateOnly
)

var consumerActions = words{"", "create", "update"}

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *ConsumerAction) UnmarshalText(text []byte) error {
	v, err := consumerActions.find("consumer action:", text)
	*a = ConsumerAction(v)
	return err
}

// ConsumerPageRequest asks for names or infos of consumers from an offset.
type ConsumerPageRequest struct {
	Offset int `json:"offset"`
}

// ConsumerPauseRequest stops delivery until a time. The zero time resumes it.
type ConsumerPauseRequest struct {
	PauseUntil time.Time `json:"pause_until"`
}

// ConsumerUnpinRequest unpins the client of a priority group.
type ConsumerUnpinRequest struct {
	Group string `json:"group"`
}

// ConsumerResetRequest moves a consumer to a sequence; 0 means just after the ack floor.
type ConsumerResetRequest struct {
	Sequence uint64 `json:"seq"`
}
