package observe

import (
	"fmt"
	"slices"
	"time"
)

// The bytes of quarantined messages in one [Response], for the operator and for a tenant. The servers share them.
const (
	MaxQuarantineBytes       = 16 << 20
	MaxTenantQuarantineBytes = 2 << 20
)

const (
	withheldWarning = "server %s: %d withheld, because your permissions or the operator's transforms may hide the " +
		`messages; "trellis plugin logs" has the causes without their content`
	lostWarning = "server %s: %d left out, because only the latest messages fit into the response"
)

// Quarantined is transforms.Quarantined in a report.
type Quarantined struct {
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
	On      string    `json:"on"`
	SHA256  string    `json:"sha256"`
	Account string    `json:"account,omitempty"`
	Subject string    `json:"subject,omitempty"`
	Reply   string    `json:"reply,omitempty"`
	Header  []byte    `json:"header,omitempty"`
	Payload []byte    `json:"payload,omitempty"`
}

// Sample returns the parts of the message that decide who may see it.
func (q Quarantined) Sample() *Sample {
	return &Sample{On: q.On, Account: q.Account, Input: Message{Subject: q.Subject, Header: q.Header}}
}

// LimitQuarantine keeps the latest quarantined messages that fit into a number of bytes, and at least one. It counts
// the others as lost.
func (r *Report) LimitQuarantine(size int) {
	for i, q := range slices.Backward(r.Quarantined) {
		size -= len(q.Reason) + len(q.Subject) + len(q.Reply) + len(q.Header) + len(q.Payload)
		if size < 0 && i < len(r.Quarantined)-1 {
			r.Lost += uint64(i + 1)
			r.Quarantined = r.Quarantined[i+1:]
			return
		}
	}
}

// QuarantineWarnings returns a line for each server whose quarantine is missing from the response, or a part of it.
func (r *Response) QuarantineWarnings() []string {
	warnings := r.Warnings()
	for _, s := range r.Servers {
		if s.Withheld > 0 {
			warnings = append(warnings, fmt.Sprintf(withheldWarning, Text(s.Server), s.Withheld))
		}
		if s.Lost > 0 {
			warnings = append(warnings, fmt.Sprintf(lostWarning, Text(s.Server), s.Lost))
		}
	}
	return warnings
}
