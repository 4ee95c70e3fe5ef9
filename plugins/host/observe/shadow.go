package observe

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

// MaxExamples is the number of different, of rejected and of failed messages that a report keeps.
const MaxExamples = 3

// ShadowReport is the result of a shadow run on one server, or on several after [ShadowReport.Merge].
type ShadowReport struct {
	// Each message that the new version saw is in one of these counts. Rejected and Failed are its own verdicts,
	// whatever the old version did. Without an old version, Equal counts the messages that it left unchanged.
	Equal     uint64 `json:"equal"`
	Different uint64 `json:"different"`
	Rejected  uint64 `json:"rejected"`
	Failed    uint64 `json:"failed"`
	// Skipped counts the messages that the new version did not see, because it was behind.
	Skipped uint64 `json:"skipped"`

	Old Cost `json:"old_cost"`
	New Cost `json:"new_cost"`

	Examples []Sample `json:"examples,omitempty"`
	// Withheld counts the examples that the requester may not see.
	Withheld int `json:"withheld,omitempty"`
}

// Cost is the time that a version spent on a number of messages.
type Cost struct {
	Messages uint64        `json:"messages"`
	Time     time.Duration `json:"time"`
}

// Add adds other to c.
func (c *Cost) Add(other Cost) {
	c.Messages += other.Messages
	c.Time += other.Time
}

// String returns the mean time per message.
func (c Cost) String() string {
	if c.Messages == 0 {
		return "none"
	}
	return (c.Time / time.Duration(c.Messages)).String()
}

// Compared returns the number of messages that the new version saw.
func (r *ShadowReport) Compared() uint64 { return r.Equal + r.Different + r.Rejected + r.Failed }

// exampleKind returns the count that an example with the new version's verdict stands for.
func exampleKind(verdict string) string {
	if verdict == Failed || verdict == transform.Rejected.String() {
		return verdict
	}
	return "different"
}

// WantsExample reports whether there is room for an example in which the new version has that verdict, and whether its
// subject and payload are new.
func (r *ShadowReport) WantsExample(verdict string, subject, payload []byte) bool {
	payload = payload[:min(len(payload), MaxPartBytes)]
	kept := 0
	for i := range r.Examples {
		e := &r.Examples[i]
		if exampleKind(e.Result.Verdict) != exampleKind(verdict) {
			continue
		}
		if e.Input.Subject == string(subject) && bytes.Equal(e.Input.Payload, payload) {
			return false
		}
		kept++
	}
	return kept < MaxExamples
}

// Merge adds the report of the named server to r. The name may be empty.
func (r *ShadowReport) Merge(server string, other *ShadowReport) {
	r.Equal += other.Equal
	r.Different += other.Different
	r.Rejected += other.Rejected
	r.Failed += other.Failed
	r.Skipped += other.Skipped
	r.Withheld += other.Withheld
	r.Old.Add(other.Old)
	r.New.Add(other.New)
	for _, example := range other.Examples {
		if example.Server == "" {
			example.Server = server
		}
		if r.WantsExample(example.Result.Verdict, []byte(example.Input.Subject), example.Input.Payload) {
			r.Examples = append(r.Examples, example)
		}
	}
}

// Withhold removes the examples that are not visible.
func (r *ShadowReport) Withhold(visible func(*Sample) bool) {
	r.Withheld += withhold(&r.Examples, visible)
}

// Check returns an error if the new version failed on more than a share, from 0 to 1, of the compared messages. The
// error quotes that of the first example.
func (r *ShadowReport) Check(maxFailedShare float64) error {
	if float64(r.Failed) <= maxFailedShare*float64(r.Compared()) {
		return nil
	}
	text := fmt.Sprintf("the new version failed on %d of %d messages in the shadow run", r.Failed, r.Compared())
	for i := range r.Examples {
		if result := &r.Examples[i].Result; result.Verdict == Failed {
			return fmt.Errorf("%s: %s", text, Text(result.Reason))
		}
	}
	return errors.New(text)
}

// Print writes the counts, the cost and the examples.
func (r *ShadowReport) Print(w io.Writer) {
	fmt.Fprintf(w, "Shadow run: %d messages: %d equal, %d different, %d rejected, %d failed\n",
		r.Compared(), r.Equal, r.Different, r.Rejected, r.Failed)
	if r.Skipped > 0 {
		fmt.Fprintf(w, "Skipped %d more messages, because the new version was behind\n", r.Skipped)
	}
	if r.Compared() == 0 {
		fmt.Fprintln(w, "Warning: the new version saw no messages, so the run shows nothing about it")
		return
	}
	fmt.Fprintf(w, "Cost per message: new %s, old %s\n", r.New, r.Old)
	for i := range r.Examples {
		s := &r.Examples[i]
		fmt.Fprintf(w, "Example, %s, on %s in account %s", exampleKind(s.Result.Verdict), Text(s.On), Text(s.Account))
		if s.Server != "" {
			fmt.Fprintf(w, " at %s", Text(s.Server))
		}
		fmt.Fprintln(w, ":")
		s.Print(w)
	}
	if r.Withheld > 0 {
		fmt.Fprintf(w, "Withheld %d examples that permissions or the operator's transforms hide\n", r.Withheld)
	}
}
