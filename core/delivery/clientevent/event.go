package clientevent

import (
	"bytes"
	"encoding/json"
	"math/bits"
	"slices"
	"strings"
	"time"
)

// Types is a set of types of events.
type Types uint8

// The types.
const (
	Connect Types = 1 << iota
	Disconnect
	Subscribe
	Unsubscribe
)

// Names returns the names of all types, in the order of their bits.
func Names() []string { return []string{"connect", "disconnect", "subscribe", "unsubscribe"} }

// TypesOf returns the types with these names. Package config has refused any other name.
func TypesOf(names []string) Types {
	var types Types
	for i, name := range Names() {
		if slices.Contains(names, name) {
			types |= 1 << i
		}
	}
	return types
}

// MarshalText returns the name of a single type.
func (t Types) MarshalText() ([]byte, error) { return []byte(t.name()), nil }

func (t Types) name() string { return Names()[bits.TrailingZeros8(uint8(t))] }

// Cause says how a client has left.
type Cause string

// The causes.
const (
	Goodbye        Cause = "goodbye"
	SocketClosed   Cause = "socket_closed"
	KeepAlive      Cause = "keep_alive"
	UserRemoved    Cause = "user_removed"
	TakenOver      Cause = "taken_over"
	Shutdown       Cause = "shutdown"
	ServerLost     Cause = "server_lost"
	ClosedByServer Cause = "closed_by_server"
)

// Client describes a connection. MQTT stores it, so that another process can report the end of that connection.
type Client struct {
	Server         string `json:"server"`
	Account        string `json:"account"`
	User           string `json:"user,omitempty"`
	Address        string `json:"address,omitempty"`
	ConnectionType string `json:"connection_type"`
	ConnectionID   uint64 `json:"connection_id"`
	ClientID       string `json:"client_id,omitempty"`
	Name           string `json:"name,omitempty"`
}

// Event is a change in the state of a client. It has no credentials.
type Event struct {
	Type Types     `json:"type"` // a single one
	Time time.Time `json:"time"`
	Client

	// These describe a subscription. Only an MQTT client has a Topic.
	Subject string `json:"subject,omitempty"`
	Topic   string `json:"topic,omitempty"`
	Queue   string `json:"queue,omitempty"`

	// These describe a disconnect. Replaced means that another connection has taken the session over.
	Reason   string `json:"reason,omitempty"`
	Cause    Cause  `json:"cause,omitempty"`
	Replaced bool   `json:"replaced,omitempty"`
}

// Message returns the subject and the body of the event's message.
func (e *Event) Message() (subject, body []byte) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // subjects have ">"
	_ = encoder.Encode(e)        // only a year above 9999 has no JSON form
	return []byte("$CLIENT." + strings.ToUpper(e.Type.name())), bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}

// size returns the approximate bytes of memory that a queued event keeps.
func (e *Event) size() int {
	const fixed = 288
	return fixed + len(e.User) + len(e.ClientID) + len(e.Name) + len(e.Subject) + len(e.Topic) + len(e.Queue)
}
