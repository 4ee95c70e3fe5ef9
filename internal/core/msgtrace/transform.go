package msgtrace

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/internal/base/printable"
)

const (
	// systemKind is the connection kind of a part of the server.
	systemKind = 3
	// maxReason limits a transform's reason, in bytes.
	maxReason = 1024
)

// Transform is what a transform did with the message.
type Transform struct {
	Name    string `json:"transform"`
	Hook    string `json:"on"`
	Verdict string `json:"verdict"`
	Subject string `json:"sub,omitempty"`   // the new subject, if it is shown
	Reason  string `json:"error,omitempty"` // of a rejection or a failure
}

// Transformed records a transform. Readers of traces refuse an event of an unknown type, so this is an egress to a
// part of the server, whose name says what happened.
func (t *Trace) Transformed(tr Transform) {
	tr.Reason = printable.Line(tr.Reason[:min(len(tr.Reason), maxReason)])
	name := "transform " + tr.Name + " on " + tr.Hook + ": " + tr.Verdict
	t.events = append(t.events, struct {
		step
		Endpoint
		Transform
	}{t.step("eg"), Endpoint{Kind: systemKind, Name: name}, tr})
}

// HasMapping reports whether a subject mapping is recorded.
func (t *Trace) HasMapping() bool {
	return slices.ContainsFunc(t.events, func(event any) bool {
		_, ok := event.(mapping)
		return ok
	})
}

// Requested reports whether a header block asks for a trace by naming a destination.
func Requested(block []byte) bool {
	return cmp.Or(ParseHeaders(block).Get(DestHeader), Disabled) != Disabled
}
