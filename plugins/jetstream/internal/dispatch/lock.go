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
}

// Resources that are not streams. No subject token can have these names.
const (
	wholeAccount  = "."
	streamCatalog = ".."
)

// Jobs run together if they hold a key in the same mode, unless that mode is exclusive.
type mode int

const (
	exclusive mode = iota
	shared
	intentExclusive // the job changes a part of the resource, and holds another key for that part
)

// Access is what a request does, as far as ordering is concerned.
type Access int

// The kinds of access.
const (
	WriteStream  Access = iota // changes one stream or its consumers
	WriteCatalog               // creates, updates or deletes a stream, which may decide whether another one fits
	ReadStream                 // reads one stream or its consumers
	ReadAccount                // reads all streams of the account
)

// Locks returns the locks of a request. stream is ignored for ReadAccount. Requests from inside the server, which have
// connection 0, are not ordered.
func Locks(connection uint64, account, stream string, access Access) []Lock {
	if connection == 0 {
		return nil
	}
	lock := func(resource string, m mode) Lock { return Lock{key{connection, account, resource}, m} }
	switch access {
	case ReadAccount:
		return []Lock{lock(wholeAccount, shared)}
	case ReadStream:
		return []Lock{lock(stream, shared)}
	case WriteCatalog:
		return []Lock{lock(wholeAccount, intentExclusive), lock(stream, exclusive), lock(streamCatalog, exclusive)}
	}
	return []Lock{lock(wholeAccount, intentExclusive), lock(stream, exclusive)}
}
