package dispatch

// A Lock orders a job behind earlier jobs that hold the same key in a conflicting mode.
type Lock struct {
	key  key
	mode mode
}

// key names a resource as one connection uses it. Requests of different connections are never ordered.
type key struct {
	connection uint64
	account    string
	resource   string // a stream's name, or one of the constants below
	part       string // if set, the key names a consumer, sequence or subject of that stream, or allConsumers
}

// Resources that are not streams. No subject token can have these names.
const (
	wholeAccount  = "."
	streamCatalog = ".."
	allConsumers  = "."
)

// Jobs run together if they hold a key in the same mode, unless that mode is exclusive.
type mode int

const (
	exclusive mode = iota
	shared
	intentExclusive // the job changes a part of the resource, and holds another key for that part
	intentDelete    // the same for a message of a stream
	intentPurge     // the same for a subject of a stream
)

// Access is what a request does, as far as ordering is concerned.
type Access int

// The kinds of access.
const (
	WriteStream   Access = iota // changes one stream
	WriteCatalog                // creates, updates or deletes a stream, which may decide whether another one fits
	WriteConsumer               // changes one consumer
	ReadStream                  // reads one stream, and lists or counts its consumers
	ReadMessages                // reads the messages of one stream
	ReadConsumer                // reads one consumer
	ReadAccount                 // reads all streams of the account
	DeleteMessage               // removes one message
	PurgeMessages               // removes the messages of one stream, or of one of its subjects
)

// Reads reports whether a request changes nothing.
func (a Access) Reads() bool {
	return a == ReadStream || a == ReadMessages || a == ReadConsumer || a == ReadAccount
}

// Locks returns the locks of a request to a single server. stream is ignored for ReadAccount. Requests from inside the
// server, which have connection 0, are not ordered.
func Locks(connection uint64, account, stream string, access Access) []Lock {
	if connection == 0 {
		return nil
	}
	lock := func(resource string, m mode) Lock { return Lock{key{connection, account, resource, ""}, m} }
	switch access {
	case ReadAccount:
		return []Lock{lock(wholeAccount, shared)}
	case ReadStream, ReadMessages, ReadConsumer:
		return []Lock{lock(stream, shared)}
	case WriteCatalog:
		return []Lock{lock(wholeAccount, intentExclusive), lock(stream, exclusive), lock(streamCatalog, exclusive)}
	}
	return []Lock{lock(wholeAccount, intentExclusive), lock(stream, exclusive)}
}

// ClusterLocks is [Locks] for a server in a cluster. part is the consumer, sequence or literal subject to which the
// request is confined, or empty.
func ClusterLocks(connection uint64, account, stream, part string, access Access) []Lock {
	if connection == 0 {
		return nil
	}
	lock := func(part string, m mode) Lock { return Lock{key{connection, account, stream, part}, m} }
	usesStream := lock("", shared)
	switch {
	case access == ReadAccount:
		return nil
	case access == ReadMessages:
		return []Lock{usesStream}
	case access == ReadStream:
		return []Lock{usesStream, lock(allConsumers, shared)}
	case access == ReadConsumer:
		return []Lock{usesStream, lock(part, shared)}
	case access == WriteConsumer && (part == "" || part == allConsumers): // a new name, or an invalid one
		return []Lock{usesStream, lock(allConsumers, intentExclusive)}
	case access == WriteConsumer:
		return []Lock{usesStream, lock(allConsumers, intentExclusive), lock(part, exclusive)}
	case access == DeleteMessage && part != "":
		return []Lock{lock("", intentDelete), lock(part, exclusive)}
	case access == PurgeMessages && part != "":
		return []Lock{lock("", intentPurge), lock(part, exclusive)}
	}
	return []Lock{lock("", exclusive)}
}
