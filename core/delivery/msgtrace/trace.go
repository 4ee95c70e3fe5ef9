package msgtrace

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// Trace records the path of one message. Its JSON form is the trace event without the "server" member.
type Trace struct {
	Account, Destination string // where the event is published
	Accepts              string // the message's Accept-Encoding header
	Only                 bool   // the message is traced but not delivered
	Hop                  string // the hop by which the message reached this server; empty on the first

	hops    int // servers that it was sent to
	request request
	events  []any // the first is *ingress
	now     func() time.Time
}

// New starts the trace of a message of size bytes with the given headers.
func New(account string, h Headers, size int, now func() time.Time) *Trace {
	return &Trace{
		Account: account, Destination: h.Get(DestHeader), Accepts: h.Get(acceptHeader),
		request: request{Header: h, Size: size}, now: now,
	}
}

// OnlyChanges reports whether the message is only traced, and has [ChangesHeader].
func (t *Trace) OnlyChanges() bool { return t.Only && t.request.Header.OnlyChanges() }

// RespondsToInbox reports whether it is a trace of changes whose destination is an inbox. Its events may then go where
// a response may, since neither streams nor services listen there.
func (t *Trace) RespondsToInbox() bool {
	return t.OnlyChanges() && strings.HasPrefix(t.Destination, "_INBOX")
}

// Digest returns what a trace of changes shows in place of a subject. Its sender can tell only whether it is the same.
func Digest(subject string) string {
	sum := sha256.Sum256([]byte(subject))
	return hex.EncodeToString(sum[:16])
}

// shown returns a subject as the trace shows it.
func (t *Trace) shown(subject string) string {
	if t.OnlyChanges() && subject != "" {
		return Digest(subject)
	}
	return subject
}

// Len returns the number of events.
func (t *Trace) Len() int { return len(t.events) }

// MarshalJSON implements [json.Marshaler].
func (t *Trace) MarshalJSON() ([]byte, error) {
	quoted := t.request
	if t.OnlyChanges() {
		quoted.Header = Headers{HopHeader: {t.Hop}}
	}
	return json.Marshal(struct {
		Request request `json:"request"`
		Hops    int     `json:"hops,omitempty"`
		Events  []any   `json:"events"`
	}{quoted, t.hops, t.events})
}

// NextHop counts a delivery to another server, and returns its hop ID.
func (t *Trace) NextHop() string {
	t.hops++
	if t.Hop == "" {
		return strconv.Itoa(t.hops)
	}
	return t.Hop + "." + strconv.Itoa(t.hops)
}

type request struct {
	Header Headers `json:"header,omitempty"`
	Size   int     `json:"msgsize,omitempty"`
}

// step is the start of every event.
type step struct {
	Type string    `json:"type"`
	Time time.Time `json:"ts"`
}

func (t *Trace) step(kind string) step { return step{kind, t.now().UTC()} }

// addDetail records an event that a trace of changes leaves out; see [ChangesHeader].
func (t *Trace) addDetail(event any) {
	if !t.OnlyChanges() {
		t.events = append(t.events, event)
	}
}

// Endpoint is the connection at which a message enters or leaves.
type Endpoint struct {
	Kind int    `json:"kind"` // 0 for a client
	ID   uint64 `json:"cid"`
	Name string `json:"name,omitempty"`
}

type ingress struct {
	step
	Endpoint
	Account string `json:"acc"`
	Subject string `json:"subj"`
	Error   string `json:"error,omitempty"`
}

// Ingress records the publisher and the subject. It must be the first event.
func (t *Trace) Ingress(from Endpoint, subject []byte) {
	if t.OnlyChanges() {
		from.Name = ""
	}
	event := &ingress{step: t.step("in"), Endpoint: from, Account: t.Account, Subject: t.shown(string(subject))}
	t.events = append(t.events, event)
}

// Refuse records why the message was not admitted. It does nothing on a nil Trace.
func (t *Trace) Refuse(reason string) {
	if t != nil {
		t.events[0].(*ingress).Error = reason
	}
}

// RefuseOversized records that the message announced size bytes, more than the limit.
func (t *Trace) RefuseOversized(size int) {
	t.request.Size = size
	t.Refuse("maximum payload exceeded")
}

// Mapped records the result of a subject mapping, which is empty if the mapping dropped the message.
func (t *Trace) Mapped(to []byte) {
	t.addDetail(mapping{t.step("sm"), string(to)})
}

type mapping struct {
	step
	To string `json:"to"`
}

// StreamExport records that the message enters an account that imports it.
func (t *Trace) StreamExport(account string, to []byte) {
	t.addDetail(struct {
		step
		Account string `json:"acc"`
		To      string `json:"to"`
	}{t.step("se"), account, string(to)})
}

// ServiceImport records that the message is a request to a service of another account, or the response.
func (t *Trace) ServiceImport(account string, from, to []byte) {
	t.addDetail(struct {
		step
		Account string `json:"acc"`
		From    string `json:"from"`
		To      string `json:"to"`
	}{t.step("si"), account, string(from), string(to)})
}

// Egress is a delivery to a subscription, or the reason why there was none.
type Egress struct {
	Endpoint
	Hop     string `json:"hop,omitempty"` // for another server
	Account string `json:"acc,omitempty"` // omitted if it is the account of the ingress
	Subject string `json:"sub,omitempty"` // of the subscription
	Queue   string `json:"queue,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Egress records a delivery.
func (t *Trace) Egress(e Egress) {
	if e.Account == t.Account {
		e.Account = ""
	}
	t.addDetail(struct {
		step
		Egress
	}{t.step("eg"), e})
}

// Stream is what a stream does with the message. core/broker.StreamTrace, its public form, documents the fields.
type Stream struct {
	Stream     string `json:"stream"`
	Subject    string `json:"subject,omitempty"`
	NoInterest bool   `json:"nointerest,omitempty"`
	Error      string `json:"error,omitempty"`
	Duplicate  uint64 `json:"duplicate,omitempty"`
}

// Stream records that the message reaches a stream.
func (t *Trace) Stream(s *Stream) {
	event := *s
	event.Subject = t.shown(s.Subject)
	t.events = append(t.events, struct {
		step
		*Stream
	}{t.step("js"), &event})
}
