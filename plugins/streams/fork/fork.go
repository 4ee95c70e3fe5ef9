package fork

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// Service is the engine's part.
type Service interface {
	// Keep must succeed before a copy is overwritten or deleted in favour of another. It saves the messages that the
	// survivor may never have had in a stray, in the same store. It does nothing in a volatile store.
	Keep(ctx context.Context, local Copy, survivor Survivor) error
	// MarkListed records that doctor lists a copy which does not serve. Only an operator may then give up its messages.
	MarkListed(ctx context.Context, local Copy) error
	// Answer serves the requests of Keep on the survivor's server.
	Answer(ctx context.Context, id [15]byte, request []byte) ([]byte, error)
	// StoreLogged stores the messages of batches that an open replica will never follow, so that Keep finds them. The
	// replica must then catch up, or be salvaged.
	StoreLogged(ctx context.Context, id [15]byte, batches Batches) error
}

// ServiceOf returns the service of an engine, whose public package must not name these types.
func ServiceOf(engine interface{ Forks() any }) Service { return engine.Forks().(Service) }

// Batches yields the operations of write batches in order. It ends after an error.
type Batches = iter.Seq2[[]storage.Op, error]

// Copy is a stream's data on this server.
type Copy struct {
	ID    [15]byte
	Name  struct{ Kind, Account, Stream string } // by default the stored one
	Store string
	// Logged, if set, reads the batches that are only in its Raft log. A stray gets their messages too.
	Logged func(storage.Reader) Batches
}

// Survivor is the copy of a stream on another server that takes the place of a local one.
type Survivor struct {
	// Fetch sends it a request of the engine, and returns the response. It is nil if the other history lacks the
	// stream.
	Fetch    func(ctx context.Context, request []byte) ([]byte, error)
	Deleted  bool // the stream was deleted, which leaves only the messages of a listed copy
	Relation Relation
	Config   []byte // the frontend's configuration, for a copy that has lost its own
}

// Relation is what the Raft state says about two copies. It decides about the local messages that the survivor neither
// has nor contradicts, if there are no epochs to compare: in data from before 0.9, and in an unfinished copy.
type Relation uint8

// The relations.
const (
	OtherHistory Relation = iota // they are kept
	Unknown                      // they are kept if the survivor has not reached their sequences, or has skipped them
	SameHistory                  // likewise, but an unfinished copy may be ahead of the survivor
)

// StrayKind returns the kind of the strays that come from streams of a kind.
func StrayKind(kind string) string { return "stray-" + kind }

// KindBefore undoes StrayKind. It reports false for the kind of another stream.
func KindBefore(stray string) (kind string, ok bool) { return strings.CutPrefix(stray, StrayKind("")) }

// Describe says what a stray holds.
func Describe(first, last uint64) string {
	return fmt.Sprintf("has messages %d to %d of another history, which the stream lacks", first, last)
}
