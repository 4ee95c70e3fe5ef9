package api

import "time"

// The page sizes of consumer listings.
const (
	ConsumerNamesLimit = 1024
	ConsumerListLimit  = 256
)

// ConsumerResponse is the response to an info or create request.
type ConsumerResponse struct {
	Response
	*ConsumerInfo
}

// ConsumerNamesResponse answers CONSUMER.NAMES.
type ConsumerNamesResponse struct {
	Response
	Page
	Consumers List[string] `json:"consumers"`
}

// ConsumerListResponse answers CONSUMER.LIST.
type ConsumerListResponse struct {
	Response
	Page
	Consumers List[*ConsumerInfo] `json:"consumers"`
	Missing   []string            `json:"missing,omitempty"`
	Offline   map[string]string   `json:"offline,omitempty"` // why, by name
}

// ConsumerPauseResponse answers CONSUMER.PAUSE.
type ConsumerPauseResponse struct {
	Response
	Paused         bool          `json:"paused"`
	PauseUntil     time.Time     `json:"pause_until"`
	PauseRemaining time.Duration `json:"pause_remaining,omitempty"`
}

// ConsumerResetResponse answers CONSUMER.RESET.
type ConsumerResetResponse struct {
	Response
	*ConsumerInfo
	Sequence uint64 `json:"reset_seq"` // the next message
}
