package storage

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver opens stores. One Driver value serves the whole process and is safe for concurrent use.
//
// Describe may be called at any time, even without Open, and always returns the same description.
//
// Open begins a new epoch, which fences any store that already has the same data open. It fails with [ErrLocked]
// instead if the driver uses a lock that cannot be taken over. A store that can be read but not written (a full disk, a
// read-only mount) still opens, and reports the cause in [Opening.Unwritable]. A failed Open leaves nothing behind.
type Driver interface {
	Describe() Description
	Open(ctx context.Context, settings *option.Settings, h host.Host) (Store, Opening, error)
}

// Store is an open store. All methods except Close may be called concurrently, from any goroutine. No method is called
// after Close.
type Store interface {
	// Submit queues a batch, which fixes its place in the order, and does not wait for the disk. An error means that
	// the batch was not queued and its number is still unused: [ErrBusy] if the byte budget is exhausted (retry when an
	// earlier batch is done), [ErrStopped], [ErrFenced], [ErrClosed], or [ErrMalformed] if the number is out of order.
	//
	// done is called exactly once for each queued batch, in order and one call at a time. It may be called before
	// Submit returns, on the caller's goroutine. It must not block and must not call the store. Its error is nil, a
	// [*RefusedError], or the cause of the store's failure.
	Submit(batch *Batch, done func(error)) error

	// Sync returns when every batch queued before the call is done and durable. The commit may run on the caller's
	// goroutine.
	Sync(ctx context.Context) error

	// Read fills f with the next page of a log; see [Query] and [Frame]. A page ends before a damaged record. Read
	// fails with a [*DamageError] if the page would begin with one, and with [ErrNoLog] if the log does not exist.
	Read(ctx context.Context, q *Query, f *Frame) error

	// Logs lists up to n logs in order of ID, starting at from, inclusive. Fewer than n results mean that there are no
	// more.
	Logs(ctx context.Context, from LogID, n int) ([]LogInfo, error)

	// Documents lists up to n documents in order of key, starting at from, inclusive, and ending at to, exclusive. A
	// nil to means no upper bound. Fewer than n results mean that there are no more. The caller owns the values. At a
	// damaged document, it returns the documents before it and a [*DamageError] that names it.
	Documents(ctx context.Context, from, to []byte, n int) ([]Document, error)

	// Check verifies the checksums of the next slice of the stored data, about budget bytes, including data that no
	// reader asks for. The cursor is nil for the first slice, and then the Cursor of the previous one.
	Check(ctx context.Context, cursor []byte, budget int64) (CheckSlice, error)

	// Reopen resumes a stopped store under a new epoch. It acts like Close and Open, except that reads continue
	// meanwhile. It first waits until every queued batch is done, and may also be called on a running store. Calls do
	// not overlap. After an error the store stays stopped, and Reopen may be retried. If another store has opened the
	// data in the meantime, Reopen fails permanently with [ErrFenced] and does not disturb that store.
	Reopen(ctx context.Context) (Opening, error)

	// Close waits for the queued batches, makes them durable, and releases all resources, even if it returns an error.
	// It is called once. No done is called after it has returned, even if the store has stopped or ctx has ended.
	Close(ctx context.Context) (State, error)
}

// Description describes a driver.
type Description struct {
	Name         string // the name in the configuration, in lower case
	Summary      string // one line for listings
	Options      *option.Table
	Capabilities Capability
	Limits       Limits
}

// Capability is a bit set of optional driver features. The host uses only the features that a driver declares, and
// never detects one by type assertion.
type Capability uint32

// The capabilities.
const (
	// Persistent means that stored data outlives the process.
	Persistent Capability = 1 << iota
	// Exclusive means that, while a store is open, a second Open of the same data fails with ErrLocked instead of
	// fencing the first.
	Exclusive
	// Local means that the data belongs to this server alone: two servers with the same settings have different data.
	// Replicated streams require it.
	Local
	// Filters means that the driver uses Query.Subjects to skip records that do not match.
	Filters
	// Erases means that a removal with Op.Erase overwrites the removed bytes.
	Erases
	// Relabels means that the driver knows the operation Relabel.
	Relabels
)

// Limits are the largest sizes that a driver accepts. Zero means that the driver sets no limit. A batch that exceeds a
// limit is refused.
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
	// MaxSequence is the highest record sequence and the highest document revision, because databases have no larger
	// integers. Ranges and truncations may use any uint64, but TruncateBefore cannot raise a log's last sequence above
	// MaxSequence.
	MaxSequence = 1<<63 - 1
)

// Class is a store's durability class: the failures that a durable batch survives.
type Class uint8

// The durability classes.
const (
	SurvivesNothing Class = iota // lost when the process ends
	SurvivesProcess              // survives a killed process, but perhaps not a power loss
	SurvivesPower                // survives a power loss
)

// String returns the name that monitoring shows: "none", "process" or "power".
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

// Opening is the result of Open and Reopen.
type Opening struct {
	Epoch    uint64 // the new epoch; its first batch has number 1
	Previous State  // the store's totals and last applied batch when it was opened
	Class    Class
	// Unwritable is the reason why the store is read-only, or nil if it is writable. While it is set, every Submit
	// fails with ErrStopped; Reopen may be tried later.
	Unwritable error
	// Damage lists what could not be read when the store was opened. Damaged records that are found later are reported
	// by Read, Check and LogState.
	Damage []Damage
	// Gauge reports low disk space, and may be nil. The one from Open stays in use until the store is closed. The host
	// can be up to 1 MiB of batches ahead of the gauge of a plugin process.
	Gauge Gauge
	// BatchBytes, if not 0, asks the host to keep batches below this size where it can. The store still accepts larger
	// ones. As with Gauge, the host takes it from Open.
	BatchBytes int `json:"-"`
	// ReadAhead asks the host to fetch larger pages, and to fetch them early, for readers that go through a log. That
	// pays if each Read is a query or a round trip. As with Gauge, the host takes it from Open, but only from a
	// compiled-in driver: it always reads ahead in a process.
	ReadAhead bool `json:"-"`
	// Remote is nil unless the store moves old records to an object store. As with Gauge, the host takes it from Open,
	// but only from a compiled-in driver.
	Remote Remote `json:"-"`
}

// State holds a store's totals at a point between two batches.
type State struct {
	Epoch, Number uint64 // the last batch applied; zero if there was none
	Logs          uint64
	Records       uint64 // in all logs
	Bytes         uint64 // of all records, see Record.Size
	Documents     uint64
}
