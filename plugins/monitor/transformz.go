package monitor

import (
	"fmt"

	"github.com/trellismq/trellis/core/subject"
)

// TransformzOptions select what Transformz tells.
type TransformzOptions struct {
	// Subject of a message, for the transforms that it meets; empty for all.
	Subject string `json:"subject"`
	// Account that the message is in, the default one when empty.
	Account string `json:"account"`
	// Kind of the connection that it comes by, or goes to; STANDARD when empty.
	Kind string `json:"kind"`
}

// Transformz are transforms, in the order in which messages meet them. It is a document of
// Trellis only.
type Transformz struct {
	envelope
	Transforms []TransformInfo `json:"transforms"`
}

// TransformInfo is a transform, at a place where a message meets it if that was asked for.
type TransformInfo struct {
	Name   string `json:"name"`
	Driver string `json:"driver"`
	// On is the place, Subject what the message has there, DependsOn what the answer does. For
	// an answer that depends on the subject Answer tells it, and Becomes the subjects that take
	// its place.
	On        string   `json:"on,omitempty"`
	Subject   string   `json:"subject,omitempty"`
	DependsOn string   `json:"depends_on,omitempty"`
	Answer    string   `json:"answer,omitempty"`
	Becomes   []string `json:"becomes,omitempty"`

	Calls       uint64 `json:"calls"`
	Messages    uint64 `json:"messages"`
	Failures    uint64 `json:"failures"`
	Quarantined uint64 `json:"quarantined"`
	CallTime    int64  `json:"call_time"`    // ns, on average
	MessageTime int64  `json:"message_time"` // likewise

	Verdicts Verdicts `json:"verdicts"`
}

func (t *Transform) info() TransformInfo {
	return TransformInfo{
		Name: t.Name, Driver: t.Driver, On: t.On, Subject: t.Subject, DependsOn: t.DependsOn, Answer: t.Answer, Becomes: t.Becomes,
		Calls: t.Calls, Messages: t.Messages, Failures: t.Failures, Quarantined: t.Quarantined, Verdicts: t.Verdicts,
		CallTime: t.CallTime.Nanoseconds(), MessageTime: t.MessageTime.Nanoseconds(),
	}
}

func answerTransformz(m *Monitor, q *query) (any, error) {
	o := TransformzOptions{Subject: q.text("subject"), Account: q.text("account"), Kind: q.text("kind")}
	if q.err != nil {
		return nil, q.err
	}
	return m.Transformz(o)
}

// Transformz tells of transforms. The error says what is wrong with the options.
func (m *Monitor) Transformz(o TransformzOptions) (*Transformz, error) {
	if o.Subject != "" && !subject.ValidPublish(o.Subject) {
		return nil, fmt.Errorf("not a valid publish subject: %q", o.Subject)
	}
	z := &Transformz{envelope: m.envelope(), Transforms: []TransformInfo{}}
	all := m.source.transforms()
	if o.Subject != "" && m.source.Explain != nil {
		all = m.source.Explain(o)
	}
	for i := range all {
		z.Transforms = append(z.Transforms, all[i].info())
	}
	return z, nil
}
