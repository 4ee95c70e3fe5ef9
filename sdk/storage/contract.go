package storage

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes stores. One Driver value serves the whole process and is safe
// for concurrent use.
//
// Describe may be called at any time, also without Open, and always answers the same.
// Open begins a new epoch, which fences whoever had the same data open before,
// or fails with [ErrLocked] if the driver holds a lock that cannot be taken over. A store that
// can be read but not written (a full disk, a read-only mount) opens nevertheless, and
// says so in [Opening.Unwritable]. An Open that fails leaves nothing behind.
type Driver interface {
	Describe() Description
	Open(ctx context.Context, settings *option.Settings, h host.Host) (Store, Opening, error)
}

// Store is one open store. All methods but Close may be called concurrently,
// from any goroutine; none is called after Close.
type Store interface {
	// Submit takes over a batch, fixes its place in the order, and does not wait for
	// the disk. An error means that the batch was not taken and its number not used:
	// [ErrBusy] above the byte budget (try again when an earlier batch is done),
	// [ErrStopped], [ErrFenced], [ErrClosed], or [ErrMalformed] for a number out of order.
	//
	// done is called exactly once for each batch taken, in order, one at a time, possibly before Submit
	// returns and on its goroutine. It must not block and must not call the store. Its error is nil,
	// a [*RefusedError], or why the store failed.
	Submit(batch *Batch, done func(error)) error

	// Sync returns when every batch taken before the call is done and durable. The
	// caller's goroutine may do the work of committing.
	Sync(ctx context.Context) error

	// Read fills the frame with the next page of a log. See [Query] and [Frame]. It
	// fails with [ErrNoLog], or with a [*DamageError] if the page would begin with a damaged record;
	// a page ends before one.
	Read(ctx context.Context, q *Query, f *Frame) error

	// Logs lists up to n logs, in the order of their identities, from the given one
	// on, itself included. Fewer than n mean that there are no more.
	Logs(ctx context.Context, from LogID, n int) ([]LogInfo, error)

	// Documents lists up to n documents, in the order of their keys, from the key from
	// up to, but without, the key to; a nil to has no bound. Fewer than n mean that there
	// are no more. The values belong to the caller. Before a damaged one the list ends, and
	// comes with a [*DamageError] that names it.
	Documents(ctx context.Context, from, to []byte, n int) ([]Document, error)

	// Check verifies one slice of what is stored, about budget bytes of it, against its
	// checksums, also what no reader asks for. The cursor is nil at first, then that of the last slice.
	Check(ctx context.Context, cursor []byte, budget int64) (CheckSlice, error)

	// Reopen takes a store up again after it stopped, under a new epoch, as Close and Open would, but
	// reads go on meanwhile. It waits until every batch taken is done before it begins, and
	// may be called while the store runs. One is called at a time. On an error the store stays stopped,
	// and Reopen may be tried again. If the data was opened by another store in the meantime, it fails with
	// [ErrFenced] for good, and leaves that store undisturbed.
	Reopen(ctx context.Context) (Opening, error)

	// Close waits for the batches taken, makes all of them durable, and releases
	// everything, also when it returns an error. It is called once.
	Close(ctx context.Context) (State, error)
}

// Description is what a driver says of itself.
type Description struct {
	Name         string // as the configuration names it: lower case
	Summary      string // one line for listings
	Options      *option.Table
	Capabilities Capability
	Limits       Limits
}

// Capability is a bit of what only some drivers can do. The host asks for
// nothing that the bit does not promise, and never asserts a type.
type Capability uint32

// The capabilities.
const (
	// Persistent: what is stored is there after the process has ended.
	Persistent Capability = 1 << iota
	// Exclusive: while it is open, a second Open of the same data fails with
	// ErrLocked instead of fencing the first.
	Exclusive
	// Local: the data belongs to this server alone; two servers with the same
	// settings have different data. Replicated streams need it.
	Local
	// Filters: Query.Subjects is used to leave out records that do not match.
	Filters
	// Erases: a removal that asks for it overwrites the bytes removed.
	Erases
)

// Limits is what a driver can take; zero is no limit of its own. A batch beyond
// them is refused.
type Limits struct {
	Batch    int // bytes of a batch, see Batch.Size
	Ops      int // operations in a batch
	Record   int // bytes of a record, see Record.Size
	Subject  int // bytes of a record's subject
	Header   int // bytes of a record's header
	Document int // bytes of a document's value; never above MaxDocument
	Key      int // bytes of a document's key; never above MaxKey
	Label    int // bytes of a log's label
}

// Limits that hold for every driver.
const (
	MaxDocument = 1 << 20
	MaxKey      = 1 << 10
	// MaxSequence is the highest sequence of a record and the highest revision of a document: databases
	// have no larger numbers. Ranges and truncations may name anything up to the largest uint64, but
	// TruncateBefore leaves no log with a higher last.
	MaxSequence = 1<<63 - 1
)

// Class says what a durable batch survives.
type Class uint8

// The durability classes.
const (
	SurvivesNothing Class = iota // lost with the process
	SurvivesProcess              // there after the process was killed, perhaps not after a loss of power
	SurvivesPower                // there after a loss of power
)

// String is the class as monitoring shows it: "none", "process" or "power".
func (c Class) String() string {
	switch c {
	case SurvivesProcess:
		return "process"
	case SurvivesPower:
		return "power"
	default:
		return "none"
	}
}

// Opening is what Open and Reopen found.
type Opening struct {
	Epoch    uint64 // the epoch that began; its first batch has number 1
	Previous State  // what the store held, and the last batch applied before
	Class    Class
	// Unwritable tells why the store can be read only, nil if it can be written.
	// Every Submit fails with ErrStopped; Reopen may be tried later.
	Unwritable error
	// Damage lists what could not be read when the store was opened. Damage found in records
	// later is told by Read, Check and LogState.
	Damage []Damage
	// Gauge may be nil. That of Open serves for as long as the store is open; it does not reach the host from a process or a module.
	Gauge Gauge
	// BatchBytes, if not 0, asks the host to keep batches below so many bytes where it has the choice. Larger ones are
	// taken all the same. Like Gauge, it comes from Open, and only from a driver that is compiled in.
	BatchBytes int `json:"-"`
}

// State is a store at a moment between two batches.
type State struct {
	Epoch, Number uint64 // the last batch applied; zero if there was none
	Logs          uint64
	Records       uint64 // in all logs
	Bytes         uint64 // of all records, see Record.Size
	Documents     uint64
}
