package engine

import "time"

// Name says whose a stream is.
type Name struct {
	Kind    string // which front it belongs to
	Account string
	Stream  string
}

// Settings are what a stream keeps and for how long. Limits that are 0 or lower do not hold.
type Settings struct {
	Store         string // where it lies
	Retention     Retention
	MaxMessages   int64
	MaxBytes      int64 // accounted, see Overhead
	MaxPerSubject int64 // messages
	MaxAge        time.Duration
	// DiscardNew refuses messages beyond MaxMessages and MaxBytes instead of removing the oldest;
	// DiscardNewPerSubject those beyond MaxPerSubject.
	DiscardNew, DiscardNewPerSubject bool
	Duplicates                       time.Duration // how long ids are remembered; 0: not at all
	FirstSequence                    uint64        // of a new stream; 0 is 1
	Created                          time.Time     // when a new stream was, if it was elsewhere before; zero: now. It is not kept here
	Expiring                         bool          // messages may have a time to live of their own
	Marker                           time.Duration // above 0: a marker takes the place of the last message of a subject that expires, for that long
	// Overhead is what a message counts for besides its parts, HeaderOverhead what one with a header does in
	// addition. They are those of the stream's creation.
	Overhead, HeaderOverhead int
	Compress                 bool // the store is asked to compress messages
	Deferred                 bool // messages are settled before they are durable
	// Sealed freezes the messages: none is added, and none is removed by a limit, a TTL or an acknowledgement.
	Sealed bool `json:",omitempty"`
}

// Retention says what removes messages besides limits.
type Retention uint8

// The retentions.
const (
	Limits    Retention = iota // nothing
	Interest                   // they go when every consumer that wants them has them behind it
	WorkQueue                  // they go when one consumer has them behind it
)
