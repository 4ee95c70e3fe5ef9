package broker

import (
	"encoding/json"
	"time"
)

// Trace is what became of one message that asked to be traced (client protocol,
// message tracing). As JSON it is an event without its member "server".
type Trace struct {
	// Account and Destination are where the event is to be published.
	Account, Destination string
	// Accepts is the message's header Accept-Encoding, for the event's body.
	Accepts string

	message traceRequest
	events  []any // the first is *ingress
	only    bool  // the message is traced instead of delivered
	clock   func() time.Time
}

// TraceTo has the events of traced messages published by report, which is called by
// the goroutine of whoever sent the message and must not keep it. Without it, or
// with nil, no message is traced.
func (b *Broker) TraceTo(report func(*Trace)) {
	if report == nil {
		b.tracer.Store(nil)
		return
	}
	b.tracer.Store(&report)
}

// MarshalJSON implements [json.Marshaler].
func (t *Trace) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Request traceRequest `json:"request"`
		Events  []any        `json:"events"`
	}{t.message, t.events})
}

// traceRequest is the message.
type traceRequest struct {
	Header map[string][]string `json:"header,omitempty"` // what has a value
	Size   int                 `json:"msgsize,omitempty"`
}

// traceStep begins everything that is told of a message.
type traceStep struct {
	Type string    `json:"type"`
	Time time.Time `json:"ts"`
}

// ingress says who sent the message, and why it was not admitted.
type ingress struct {
	traceStep
	Kind    traceKind `json:"kind"`
	ID      uint64    `json:"cid"`
	Name    string    `json:"name,omitempty"`
	Account string    `json:"acc"`
	Subject string    `json:"subj"`
	Error   string    `json:"error,omitempty"`
}

// mappedTo says what the account's mapping made of the subject, nothing when the
// message was lost by it.
type mappedTo struct {
	traceStep
	To string `json:"to"`
}

// exported says that the message goes to an account that imports it.
type exported struct {
	traceStep
	Account string `json:"acc"`
	To      string `json:"to"`
}

// requested says that the message is a request to a service of another account, or
// its answer.
type requested struct {
	traceStep
	Account string `json:"acc"`
	From    string `json:"from"`
	To      string `json:"to"`
}

// egress says that a connection gets the message, or why not.
type egress struct {
	traceStep
	Kind    traceKind `json:"kind"`
	ID      uint64    `json:"cid"`
	Name    string    `json:"name,omitempty"`
	Account string    `json:"acc,omitempty"` // unless it is that of the ingress
	Subject string    `json:"sub,omitempty"` // subscribed to
	Queue   string    `json:"queue,omitempty"`
	Error   string    `json:"error,omitempty"`
}

// StreamTrace is the part of a trace that says what a stream does with the message.
type StreamTrace struct {
	Stream     string `json:"stream"`
	Subject    string `json:"subject,omitempty"`    // as stored; empty with Error
	NoInterest bool   `json:"nointerest,omitempty"` // no consumer of an interest stream wants it
	Error      string `json:"error,omitempty"`      // why the stream refuses it
}

// streamed is the event of a StreamTrace.
type streamed struct {
	traceStep
	*StreamTrace
}

// traceKind is a [Kind] by the number that events have for it.
type traceKind int

// tracedClient is the kind of all connections that send and get traced messages.
const tracedClient traceKind = 0

func (t *Trace) step(kind string) traceStep { return traceStep{kind, t.clock().UTC()} }

// enter notes who sent the message, and on which subject.
func (t *Trace) enter(c *Client, subject []byte) {
	t.events = append(t.events, &ingress{
		traceStep: t.step("in"), Kind: tracedClient, ID: c.target.id, Name: c.traceName(),
		Account: t.Account, Subject: string(subject),
	})
}

// refuse notes why the message was not admitted. A nil Trace does nothing.
func (t *Trace) refuse(why string) {
	if t != nil {
		t.events[0].(*ingress).Error = why
	}
}

func (t *Trace) remap(subject []byte) {
	t.events = append(t.events, &mappedTo{t.step("sm"), string(subject)})
}

func (t *Trace) export(account string, subject []byte) {
	t.events = append(t.events, &exported{t.step("se"), account, string(subject)})
}

func (t *Trace) request(account string, from, to []byte) {
	t.events = append(t.events, &requested{t.step("si"), account, string(from), string(to)})
}

// leave notes that a client gets the message for a subscription, or why not.
func (t *Trace) leave(d *destination, why obstacle) {
	e := &egress{
		traceStep: t.step("eg"), Kind: tracedClient, ID: d.sub.target.id, Name: d.sub.target.client.traceName(),
		Subject: d.sub.subject, Queue: d.sub.queue, Error: why.String(),
	}
	if d.shadow != nil {
		e.Subject = d.shadow.subject
	}
	if account := d.sub.space.name; account != t.Account {
		e.Account = account
	}
	t.events = append(t.events, e)
}

// traceName is what the client called itself.
func (c *Client) traceName() string {
	if id := c.who.Load(); id != nil {
		return id.name
	}
	return ""
}
