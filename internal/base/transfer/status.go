package transfer

import "time"

// Kind names a way to copy messages.
type Kind = string

// The kinds of transfers.
const (
	Source     Kind = "source"
	Mirror     Kind = "mirror"
	Forward    Kind = "forward"
	DeadLetter Kind = "dead_letter"
	Webhook    Kind = "webhook"
)

// Status is the state of one transfer, as the server that works it sees it. monitor.Transfer is its public form.
type Status struct {
	Kind    Kind   `json:"kind"`
	Account string `json:"account"`
	// Stream is the stream that has the source, the mirror or the consumer.
	Stream string `json:"stream"`
	// Name is the origin of a source or mirror, the name of a consumer, or the endpoint of a webhook.
	Name string `json:"name"`
	// Backlog counts the messages that wait to be copied.
	Backlog uint64 `json:"backlog"`
	// Missed counts the messages that the stream's limits have removed before they were copied.
	Missed uint64 `json:"missed,omitempty"`
	// WaitingSince is the time since which work has waited without progress. It is zero if no work waits.
	WaitingSince time.Time `json:"waiting_since,omitzero"`
	// LastError is the latest failure. It is empty once that has been overcome.
	LastError string `json:"last_error,omitempty"`
}
