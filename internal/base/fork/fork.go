package fork

import (
	"context"
	"fmt"
)

// Survivor is the copy of a stream on another server that takes the place of a local one.
type Survivor struct {
	// Fetch sends it a request of the engine, and returns the response. It is nil if the other history lacks the
	// stream.
	Fetch    func(ctx context.Context, request []byte) ([]byte, error)
	Relation Relation
	Config   []byte // the frontend's configuration of the stream
}

// Relation is what the Raft state says about two copies. It decides about the local messages that the survivor neither
// has nor contradicts: a limit or a consumer may have removed them there.
type Relation uint8

// The relations.
const (
	OtherHistory Relation = iota // they are kept
	Unknown                      // they are kept if the survivor has not reached their sequences, or has skipped them
	SameHistory                  // they are kept only if it has skipped them
)

// StrayKind returns the kind of the strays that come from streams of a kind.
func StrayKind(kind string) string { return "stray-" + kind }

// Describe says what a stray holds.
func Describe(first, last uint64) string {
	return fmt.Sprintf("has messages %d to %d of another history, which the stream lacks", first, last)
}
