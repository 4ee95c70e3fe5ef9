package observe

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/transform"
)

// Limits on what a sample keeps.
const (
	MaxPartBytes = 1024 // of a header block, a payload or a reason
	MaxOutputs   = 4    // messages of one result
)

// Failed is the verdict of a message for which a transform had no result.
const Failed = "failed"

// Message is a copy of a message, with its header and payload cut to [MaxPartBytes].
type Message struct {
	Subject string `json:"subject"`
	Reply   string `json:"reply,omitempty"`
	Header  []byte `json:"header,omitempty"`
	Payload []byte `json:"payload,omitempty"`
	Size    int    `json:"size"` // of the whole payload
}

// NewMessage copies m.
func NewMessage(m transform.Message) Message {
	return Message{
		Subject: string(m.Subject), Reply: string(m.Reply),
		Header: clip(m.Header), Payload: clip(m.Payload), Size: len(m.Payload),
	}
}

func clip(b []byte) []byte { return bytes.Clone(b[:min(len(b), MaxPartBytes)]) }

// String returns the message on one line.
func (m Message) String() string {
	text := Text(m.Subject)
	if m.Reply != "" {
		text += " reply " + Text(m.Reply)
	}
	if len(m.Header) > 0 {
		fields := strings.TrimPrefix(string(m.Header), "NATS/1.0\r\n")
		text += " header " + strconv.Quote(strings.TrimSuffix(fields, "\r\n\r\n"))
	}
	if m.Size == 0 {
		return text + " (empty)"
	}
	text += " " + Text(string(m.Payload))
	if m.Size > len(m.Payload) {
		text += fmt.Sprintf("... (%d bytes)", m.Size)
	}
	return text
}

// Text returns s, quoted unless all its characters are printable.
func Text(s string) string { return printable.Quoted(s) }

// Result is what a transform made of a message.
type Result struct {
	// Verdict is unchanged, replaced, dropped, rejected or failed.
	Verdict string `json:"verdict"`
	// Reason is the reason for a rejection, or the error of a failure.
	Reason string `json:"reason,omitempty"`
	// Outputs are the first replacements, and More is the number of the others.
	Outputs []Message `json:"outputs,omitempty"`
	More    int       `json:"more,omitempty"`
	// Published are the first messages that the transform publishes, and MorePublished is the number of the others.
	Published     []Publication `json:"published,omitempty"`
	MorePublished int           `json:"more_published,omitempty"`
}

// Publication is a copy of a message that a transform publishes.
type Publication struct {
	Message
	QoS    uint8 `json:"qos,omitempty"`
	Retain bool  `json:"retain,omitempty"`
}

// String returns the publication on one line.
func (p Publication) String() string {
	text := p.Message.String()
	if p.QoS > 0 {
		text += fmt.Sprintf(" (QoS %d)", p.QoS)
	}
	if p.Retain {
		text += " (retained)"
	}
	return text
}

// NewResult copies the result for message n of a batch. Of weighted alternatives it takes the first.
func NewResult(answer *transform.Answer, n int, input transform.Message) Result {
	r := answer.Result(n, 0)
	result := Result{Verdict: VerdictName(r.Verdict), Reason: string(clip(r.Reason()))}
	for i := range min(r.Messages, MaxOutputs) {
		result.Outputs = append(result.Outputs, NewMessage(r.Message(i, input)))
	}
	result.More = r.Messages - len(result.Outputs)
	published := r.Publications()
	for _, p := range published[:min(len(published), MaxOutputs)] {
		m := NewMessage(transform.Message{Subject: p.Subject, Header: p.Header, Payload: p.Payload})
		result.Published = append(result.Published, Publication{m, p.QoS, p.Retain})
	}
	result.MorePublished = len(published) - len(result.Published)
	return result
}

// CompleteOutputs adds what [NewResult] has cut from the outputs.
func (r *Result) CompleteOutputs(answer *transform.Answer, n int, input transform.Message) {
	whole := answer.Result(n, 0)
	r.Outputs = nil
	r.More = 0
	for i := range whole.Messages {
		m := whole.Message(i, input)
		output := NewMessage(m)
		output.Header = bytes.Clone(m.Header)
		output.Payload = bytes.Clone(m.Payload)
		r.Outputs = append(r.Outputs, output)
	}
}

// messages returns the outputs and the publications.
func (r *Result) messages() []Message {
	all := slices.Clone(r.Outputs)
	for _, p := range r.Published {
		all = append(all, p.Message)
	}
	return all
}

// Explain replaces the reason with the cause of a failure.
func (r *Result) Explain(cause string) { r.Reason = cause[:min(len(cause), MaxPartBytes)] }

// VerdictName returns the name of a verdict in reports and metrics.
func VerdictName(v transform.Verdict) string {
	if v == transform.Unanswered {
		return Failed
	}
	return v.String()
}

func (r *Result) print(w io.Writer, label string) {
	switch {
	case r.Reason != "":
		fmt.Fprintf(w, "  %-4s %s: %s\n", label, Text(r.Verdict), Text(r.Reason))
	case len(r.Outputs) == 0:
		fmt.Fprintf(w, "  %-4s %s\n", label, Text(r.Verdict))
	}
	for _, m := range r.Outputs {
		fmt.Fprintf(w, "  %-4s %s\n", label, m)
	}
	if r.More > 0 {
		fmt.Fprintf(w, "  %-4s and %d more\n", label, r.More)
	}
	for _, p := range r.Published {
		fmt.Fprintf(w, "  %-4s publishes %s\n", label, p)
	}
	if r.MorePublished > 0 {
		fmt.Fprintf(w, "  %-4s publishes %d more\n", label, r.MorePublished)
	}
}

// Sample is one message that a transform saw, with its result.
type Sample struct {
	Time     time.Time `json:"time"`
	Server   string    `json:"server,omitempty"`
	Sequence uint64    `json:"seq,omitempty"` // in the stream of a replay
	On       string    `json:"on"`            // the hook
	Account  string    `json:"account"`
	Input    Message   `json:"input"`
	Result   Result    `json:"result"`
	// Old is the installed version's result in a shadow run, in which Result is the new version's.
	Old *Result `json:"old,omitempty"`
	// Hidden means that a transform of the operator has yet to see the message, so that a tenant must not.
	Hidden bool `json:"hidden,omitempty"`
}

// Subjects returns the subjects of the input and of all outputs and publications.
func (s *Sample) Subjects() []string {
	subjects := []string{s.Input.Subject}
	for _, r := range []*Result{&s.Result, s.Old} {
		if r == nil {
			continue
		}
		for _, m := range r.messages() {
			subjects = append(subjects, m.Subject)
		}
	}
	return subjects
}

// Bytes returns about how much memory the sample takes.
func (s *Sample) Bytes() int {
	const overhead = 256
	size := overhead + len(s.Result.Reason)
	for _, m := range append([]Message{s.Input}, s.Result.messages()...) {
		size += len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
	}
	return size
}

// Print writes the input and the results, each on an indented line.
func (s *Sample) Print(w io.Writer) {
	fmt.Fprintf(w, "  in   %s\n", s.Input)
	if s.Old == nil {
		s.Result.print(w, "out")
		return
	}
	s.Old.print(w, "old")
	s.Result.print(w, "new")
}
