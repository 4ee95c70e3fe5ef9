package decision

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// Chain asks the entries of the authenticator chain that can authorize.
type Chain interface {
	// Authorize fails if there is no answer. The error is an outage, unless it leaves an earlier yes no grace period.
	Authorize(ctx context.Context, q Question) (Answer, error)
}

// Question is one pass of a request through the chain.
type Question struct {
	*auth.Request
	// Timeout limits the call of each entry.
	Timeout time.Duration
	// Lookups is that of the answer which is being renewed, or nil.
	Lookups any
	// Batch is nil for a question that must not wait long: a renewal, a will, or that of an HTTP request.
	Batch *Batch
	// OnQueued, unless it is nil, is called each time the question has got its place in a queue. It must not block.
	OnQueued func()
}

// Answer is the result of a [Question]. It is immutable.
type Answer struct {
	Allowed bool
	// By names the entry that has decided, and is empty if none has. Detail is its reason, if it gives one.
	By, Detail string
	// Entries names all entries that may decide in the user's account. A change in any of them concerns the answer.
	Entries []string
	// Lookups is the chain's record of the keys that were read, as in auth.Identity.
	Lookups any
	// MaxAnswers is the highest max_answers of Entries, or 0 if none has that option.
	MaxAnswers int
}

// IsSelected reports whether a re-check of some logins concerns the answer. It does if it would concern the user id,
// had one of the answer's entries accepted that user after the same look-ups. It modifies id.
func (a *Answer) IsSelected(id *auth.Identity, selects func(*auth.Identity) bool) bool {
	id.Lookups = a.Lookups
	for _, entry := range a.Entries {
		id.Driver = entry
		if selects(id) {
			return true
		}
	}
	return false
}

// Backend returns the name under which an entry's questions are paced. They can fail while its logins work.
func Backend(entry string) string { return entry + " (authorize)" }

// State is what is known of an operation.
type State uint8

// The states.
const (
	Denied State = iota
	Allowed
	Undecided   // the chain has to be asked
	Unavailable // the chain has just failed, and the operation is refused without a verdict
)
