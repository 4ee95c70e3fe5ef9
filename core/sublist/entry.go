package sublist

import "errors"

// Entry is one interest in a subject. The results of its methods must not change while it is in a list, and the zero
// value of the type is not an entry.
type Entry interface {
	comparable
	// Subject is the subscribed subject, which may contain wildcards. The list may retain the string.
	Subject() string
	// Queue names the queue group, empty for a plain subscription.
	Queue() string
	// Weight is the number of queue members that the entry represents: 1 for a local subscription, or the remote count
	// for another broker's interest. It matters only to queue groups; see [MaxWeight].
	Weight() int
}

// MaxWeight is the highest weight of an entry. Weights are clamped to the range from 1 to MaxWeight.
const MaxWeight = 1 << 16

// Errors of a list. They leave it unchanged.
var (
	// ErrInvalidSubject means that the entry's subject is not a valid subscription.
	ErrInvalidSubject = errors.New("invalid subject")
	// ErrDuplicate means that the same entry is already in the list.
	ErrDuplicate = errors.New("entry is already in the list")
	// ErrNotFound means that the entry is not in the list.
	ErrNotFound = errors.New("entry is not in the list")
)

// Change is the notification that an observer receives.
type Change[E Entry] struct {
	Entry E
	// Removed is false for an insert.
	Removed bool
	// Edge is true for the first entry added, or the last removed, for its subject and queue.
	Edge bool
	// Generation numbers the changes of a list from 1 without a gap.
	Generation uint64
}

// Stats describes a list since it was made.
type Stats struct {
	Entries   int // in the list now
	Subjects  int // distinct subjects now
	Wildcards int // those of them with a wildcard
	Inserts   uint64
	Removes   uint64
	Matches   uint64 // calls of Match
}
