package intake

import "github.com/trellismq/trellis/plugins/streams/engine"

// Fill is a way in which a new stream gets the messages of another.
type Fill int

// The ways.
const (
	// Load reads a snapshot, or the files of nats-server.
	Load Fill = iota
	// Follow copies a stream that is in use, and repeats its removals.
	Follow
	// FollowInOrder is Follow for a stream from which only the oldest message of a subject can leave.
	FollowInOrder
)

// Settings returns a stream's settings without those that would reject or remove messages while it is filled. The
// caller of Load sets FirstSequence.
func (f Fill) Settings(s engine.Settings) engine.Settings {
	s.MaxMessages = 0
	s.MaxBytes = 0
	s.DiscardNew = false
	s.DiscardNewPerSubject = false
	s.Sealed = false
	s.FirstSequence = 0
	if f != FollowInOrder { // there the limit spares a bucket the search for removed messages
		s.MaxPerSubject = 0
	}
	if f == Load {
		s.Retention = engine.Limits
		s.MaxAge = 0
		s.Marker = 0
		return s
	}
	s.Importing = true // suspends what Load clears
	s.Deferred = false
	return s
}
