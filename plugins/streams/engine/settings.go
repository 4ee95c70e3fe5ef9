package engine

import (
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// Name identifies a stream.
type Name struct {
	Kind    string // the protocol that owns it
	Account string
	Stream  string
}

// label returns the label of one of the stream's logs.
func (n Name) label(log layout.Log) string { return layout.Label(n.Kind, n.Account, n.Stream, log) }

// Settings configures a stream. A limit of 0 or less means no limit.
type Settings struct {
	Store         string // name of the store that holds the stream
	Retention     Retention
	MaxMessages   int64
	MaxBytes      int64 // including Overhead
	MaxPerSubject int64 // messages
	MaxAge        time.Duration
	// DiscardNew rejects messages beyond MaxMessages and MaxBytes instead of removing the oldest.
	// DiscardNewPerSubject does the same for MaxPerSubject.
	DiscardNew, DiscardNewPerSubject bool
	Duplicates                       time.Duration // length of the duplicate window; 0: no deduplication
	FirstSequence                    uint64        // of a new stream; 0 means 1
	Created                          time.Time     // creation time of a restored stream; zero: now. Create clears it
	Expiring                         bool          // messages may have their own TTL
	// Marker, if positive, is the TTL of the delete marker that replaces the last message of a subject when it expires.
	Marker time.Duration
	// Overhead is the number of bytes that each message is charged beyond its subject, header and payload.
	// HeaderOverhead is charged in addition if it has a header. Both are fixed at creation.
	Overhead, HeaderOverhead int
	Compress                 bool // ask the store to compress messages
	Deferred                 bool // commit messages without waiting for them to be durable
	// Sealed freezes the messages: none is added, and none is removed by a limit, a TTL or an acknowledgement.
	Sealed bool `json:",omitempty"`
	// KeepNewest exempts the newest message from MaxBytes.
	KeepNewest bool `json:",omitempty"`
	// Importing marks a stream that follows one in another system: no message expires, and none needs a consumer's
	// interest. Only a new stream can have it, and the first Update without it ends it. Origin is the frontend's name
	// for that other stream, and is fixed at creation.
	Importing bool   `json:",omitempty"`
	Origin    string `json:",omitempty"`
}

// charge returns the bytes that a message counts for in State.Bytes and in limits.
func (s *Settings) charge(size index.Size) int64 {
	bytes := int64(size.Bytes() + s.Overhead)
	if size.HasHeader() {
		bytes += int64(s.HeaderOverhead)
	}
	return bytes
}

// Retention says whether acknowledgements remove messages.
type Retention uint8

// The retention policies.
const (
	Limits    Retention = iota // only limits remove messages
	Interest                   // a message stays while some consumer still needs it
	WorkQueue                  // a message stays until a consumer has acknowledged it
)

// lowersMaxPerSubject reports whether the limit per subject is stricter than in the old settings.
func (s *Settings) lowersMaxPerSubject(old *Settings) bool {
	return s.MaxPerSubject > 0 && (old.MaxPerSubject <= 0 || s.MaxPerSubject < old.MaxPerSubject)
}
