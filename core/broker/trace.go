package broker

import "github.com/trellismq/trellis/core/delivery/msgtrace"

// Trace is the path of one traced message. Its JSON form is the trace event without the "server" member.
type Trace struct {
	// Account and Destination say where to publish the event.
	Account, Destination string
	// Accepts is the message's Accept-Encoding header, which applies to the event's body.
	Accepts string

	path msgtrace.Trace
}

// MarshalJSON implements [encoding/json.Marshaler].
func (t *Trace) MarshalJSON() ([]byte, error) { return t.path.MarshalJSON() }

// StreamTrace is the part of a trace that says what a stream does with the message.
type StreamTrace struct {
	Stream     string `json:"stream"`
	Subject    string `json:"subject,omitempty"`    // as stored; empty with Error
	NoInterest bool   `json:"nointerest,omitempty"` // no consumer of an interest stream wants it
	Error      string `json:"error,omitempty"`      // why the stream refuses it
	Duplicate  uint64 `json:"duplicate,omitempty"`  // the sequence of a stored message with the same ID
}

// TraceTo sets the function that publishes trace events. It is called on the publisher's goroutine. With nil, which
// is the default, no message is traced.
func (b *Broker) TraceTo(report func(*Trace)) {
	if report == nil {
		b.dispatcher.SetTraceHandler(nil)
		return
	}
	b.dispatcher.SetTraceHandler(func(t *msgtrace.Trace) {
		report(&Trace{Account: t.Account, Destination: t.Destination, Accepts: t.Accepts, path: *t})
	})
}
