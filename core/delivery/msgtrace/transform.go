package msgtrace

import (
	"cmp"
	"slices"
	"strconv"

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
	// Input is the subject that a publish or ingest transform has got.
	Input string `json:"subj,omitempty"`
	// Same is set if the message goes on with its subject and payload, although it is replaced or the transform has
	// failed. For a pending transform, it is set if that always keeps both.
	Same bool `json:"same,omitempty"`
	// Parts is the number of messages that a split has made. Same then applies to one of them.
	Parts int `json:"parts,omitempty"`
	// Publications is the number of messages that the transform publishes, and PublishedOn has the subjects of the first
	// ones, if they are shown.
	Publications int      `json:"publications,omitempty"`
	PublishedOn  []string `json:"published_on,omitempty"`
}

// maxPublishedOn limits the subjects of publications in one event.
const maxPublishedOn = 4

// AddPublication counts a message that the transform publishes, and shows its subject.
func (tr *Transform) AddPublication(subject string) {
	tr.Publications++
	if len(tr.PublishedOn) < maxPublishedOn {
		tr.PublishedOn = append(tr.PublishedOn, subject)
	}
}

// Transformed records a transform. Readers of traces refuse an event of an unknown type, so this is an egress to a
// part of the server, whose name says what happened.
func (t *Trace) Transformed(tr Transform) { t.InsertTransformed(t.Len(), tr) }

// InsertTransformed is Transformed for an event that belongs before the one with an index.
func (t *Trace) InsertTransformed(index int, tr Transform) {
	tr.Reason = printable.Line(tr.Reason[:min(len(tr.Reason), maxReason)])
	tr.Subject = t.shown(tr.Subject)
	tr.Input = t.shown(tr.Input)
	if t.OnlyChanges() {
		tr.PublishedOn = nil
	}
	name := "transform " + tr.Name + " on " + tr.Hook + ": " + tr.Verdict
	if tr.Publications > 0 {
		name += ", publishes " + strconv.Itoa(tr.Publications)
	}
	t.events = slices.Insert(t.events, index, any(struct {
		step
		Endpoint
		Transform
	}{t.step("eg"), Endpoint{Kind: systemKind, Name: name}, tr}))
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
