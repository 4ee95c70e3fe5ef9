package monitor

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// TransformzOptions select the transforms of a [Transformz].
type TransformzOptions struct {
	// Subject selects the transforms that apply to a message; empty selects all.
	Subject string `json:"subject"`
	// Account is the message's account; empty means the default one.
	Account string `json:"account"`
	// Kind is the type of the sending or receiving connection; empty means STANDARD.
	Kind string `json:"kind"`
}

// Transformz lists transforms in the order in which they apply. nats-server has no such endpoint.
type Transformz struct {
	envelope
	Transforms []TransformInfo `json:"transforms"`
	// OtherAccounts names up to 100 accounts with transforms of their own, if a subject was given without an account.
	// The monitoring port leaves it out.
	OtherAccounts []string `json:"other_accounts,omitempty"`
}

// TransformInfo describes a transform and, if requested, how it applies to a message.
type TransformInfo struct {
	Name   string `json:"name"`
	Driver string `json:"driver"`
	// Hooks and Subjects are its options on and subjects.
	Hooks    []string `json:"hooks,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
	// On is the hook, Subject the message's subject at that hook, and DependsOn what the result depends on. If that is
	// only the subject, Answer is the result and Becomes lists the resulting subjects.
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
	// VersionCallTime is CallTime for the running version alone.
	VersionCallTime int64 `json:"version_call_time,omitempty"`

	Verdicts Verdicts `json:"verdicts"`
	Recent   Recent   `json:"recent,omitzero"`
	// Rejection is the latest one among those messages. The monitoring port leaves it out, since it may quote one.
	Rejection *Rejection `json:"rejection,omitempty"`
}

func (t *Transform) info() TransformInfo {
	return TransformInfo{
		Name:        t.Name,
		Driver:      t.Driver,
		Hooks:       strings.Fields(t.Hooks),
		Subjects:    strings.Fields(t.Subjects),
		On:          t.On,
		Subject:     t.Subject,
		DependsOn:   t.DependsOn,
		Answer:      t.Answer,
		Becomes:     t.Becomes,
		Calls:       t.Calls,
		Messages:    t.Messages,
		Failures:    t.Failures,
		Quarantined: t.Quarantined,
		Verdicts:    t.Verdicts,
		CallTime:    t.CallTime.Nanoseconds(),
		MessageTime: t.MessageTime.Nanoseconds(),

		VersionCallTime: t.VersionCallTime.Nanoseconds(),
		Recent:          t.Recent,
	}
}

func answerTransformz(m *Monitor, q *query) (any, error) {
	o := TransformzOptions{Subject: q.text("subject"), Account: q.text("account"), Kind: q.text("kind")}
	if q.err != nil {
		return nil, q.err
	}
	return m.Transformz(o)
}

// Transformz lists transforms. It returns an error for invalid options.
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
