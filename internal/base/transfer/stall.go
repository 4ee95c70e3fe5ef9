package transfer

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// failingLimit is how long a transfer may fail before it is stalled. It outlasts a planned change of leader.
	failingLimit = 3 * time.Second
	// silentLimit is the same for a transfer that makes no progress and has no error.
	silentLimit = 5 * time.Minute
)

// Waited returns how long work has waited without progress.
func (s Status) Waited(now time.Time) time.Duration {
	if s.WaitingSince.IsZero() {
		return 0
	}
	return max(now.Sub(s.WaitingSince), 0)
}

// StalledAt reports whether the transfer needs attention. The size of its backlog does not matter.
func (s Status) StalledAt(now time.Time) bool {
	if s.LastError != "" {
		return s.Waited(now) >= failingLimit
	}
	return s.Waited(now) >= silentLimit
}

// Report is a status with the verdict of the server that works the transfer, so that a reader needs no clock.
type Report struct {
	Status
	Stalled bool `json:"stalled"`
}

// Report returns the status with its verdict.
func (s Status) Report(now time.Time) Report {
	stalled := s.StalledAt(now)
	s.WaitingSince = s.WaitingSince.UTC()
	return Report{Status: s, Stalled: stalled}
}

// Title returns the name by which doctor knows a transfer.
func Title(s Status) string {
	if s.Kind == Webhook {
		return "webhooks:" + s.Name // as the other findings of its module
	}
	return fmt.Sprintf("%s:%s/%s/%s", s.Kind, s.Account, s.Stream, s.Name)
}

// Compare orders transfers by account, stream, kind and name.
func Compare(a, b Status) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream),
		cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}
