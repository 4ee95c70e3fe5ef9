package metakey

import "slices"

// Prefix starts every key that is stored.
const Prefix = "trellis."

// The keys that users set.
const (
	// Store names a stream's store.
	Store = Prefix + "store"
	// ReadBySubject, if it is "true", lets the HTTP API show a stream's messages to those who may subscribe to them.
	ReadBySubject = Prefix + "read_by_subject"
	// Filter is the condition that the messages of a consumer must meet.
	Filter = Prefix + "filter"
	// Transform names the transform through which a consumer delivers.
	Transform = Prefix + "transform"
	// OrderBy names the part of a message by which a consumer keeps related messages in order.
	OrderBy = Prefix + "order_by"
	// DeadLetter names a consumer's dead-letter subject.
	DeadLetter = Prefix + "dead_letter"
	// Forward names the subjects on which the server publishes a consumer's messages.
	Forward = Prefix + "forward"
)

// The keys that `trellis migrate` sets.
const (
	// Origin makes a new stream a closed copy. Its value identifies the original.
	Origin = Prefix + "migration"
	// Closed marks an original stream that was closed. Its value is JSON, and has the stream's subjects.
	Closed = Prefix + "closed"
	// InactiveThreshold marks a consumer whose inactive_threshold is lifted. Its value is the original one.
	InactiveThreshold = Prefix + "inactive_threshold"
)

// The keys that the module declare sets, on a stream or a consumer.
const (
	// Declared has the digest of the declaration that was applied last.
	Declared = Prefix + "declared"
	// Applied describes the fields of that declaration, and names the cluster that has applied it. Its value is JSON.
	Applied = Prefix + "applied"
	// Awaits keeps a new stream from taking messages. Its value has the names of the consumers that must exist first,
	// separated by spaces.
	Awaits = Prefix + "awaits"
)

// SourceOwner is set by a cluster on the durable consumer of a mirror or source. Its value has the IDs of both streams.
const SourceOwner = Prefix + "source_owner"

// Reader is set by the server on a consumer that a user with the right read has created. Its value identifies the user.
const Reader = Prefix + "reader"

// Promoted is set by the server on a former mirror of a stream in another domain or account. Its value is "true".
const Promoted = Prefix + "promoted"

// ReportPrefix starts the keys with which a response describes a state. They are never stored.
const ReportPrefix = "_" + Prefix

// Owner is the kind of object that has the metadata.
type Owner string

// The owners.
const (
	Stream   Owner = "stream"
	Consumer Owner = "consumer"
)

// Key describes a stored key.
type Key struct {
	Name  string
	Owner Owner
	// Internal means that only Trellis sets the key, so no other key counts as its misspelling.
	Internal bool
	// Boolean means that the value is "true" or "false".
	Boolean bool
	// OnNATS says what nats-server, which ignores the key, does instead. `trellis migrate back` refuses the key with
	// this text. Each key has either a text or Harmless.
	OnNATS string
	// Harmless means that clients notice nothing if a server ignores the key.
	Harmless bool
}

var table = []Key{
	{Name: Store, Owner: Stream, Harmless: true},
	{Name: ReadBySubject, Owner: Stream, Boolean: true, OnNATS: "has no HTTP API to read it through"},
	{Name: Filter, Owner: Consumer, OnNATS: "also delivers the messages that the filter leaves out"},
	{Name: Transform, Owner: Consumer, OnNATS: "delivers the messages as they are stored, without masks"},
	{Name: OrderBy, Owner: Consumer, OnNATS: "delivers a key's next message before the last one is acknowledged"},
	{Name: DeadLetter, Owner: Consumer, OnNATS: "publishes no dead letters"},
	{Name: Forward, Owner: Consumer, OnNATS: "forwards nothing"},
	{Name: Declared, Owner: Stream, Internal: true, Harmless: true},
	{Name: Applied, Owner: Stream, Internal: true, Harmless: true},
	{Name: SourceOwner, Owner: Consumer, Internal: true, Harmless: true},
	{Name: Reader, Owner: Consumer, Internal: true, Harmless: true},
	{Name: Promoted, Owner: Stream, Internal: true, Harmless: true},
	{Name: Awaits, Owner: Stream, Internal: true, OnNATS: "takes messages before those consumers exist"},
	{Name: Origin, Owner: Stream, Internal: true, OnNATS: "serves the unfinished copy"},
	{Name: Closed, Owner: Stream, Internal: true, OnNATS: "keeps the stream closed"},
	{Name: InactiveThreshold, Owner: Consumer, Internal: true, OnNATS: "keeps the consumer when it is inactive"},
}

// All returns the stored keys.
func All() []Key { return slices.Clone(table) }

func isBoolean(name string) bool {
	return slices.ContainsFunc(table, func(k Key) bool { return k.Boolean && k.Name == name })
}

func isInternal(name string) bool {
	return slices.ContainsFunc(table, func(k Key) bool { return k.Internal && k.Name == name })
}
