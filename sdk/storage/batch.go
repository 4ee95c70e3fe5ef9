package storage

// Batch is an atomic change to a store: either all its operations take effect, in order, or none does.
type Batch struct {
	Epoch      uint64 // from the store's latest Open or Reopen
	Number     uint64 // 1 for the first batch of an epoch, then consecutive
	Durability Durability
	Ops        []Op
	// Lend, if not nil, lets the store commit on the submitter's goroutine instead of waking one of its own. The store
	// may call it once, during Submit, with a function that commits the queued batches. The submitter calls that
	// function next, with no lock held, and it blocks on the disk. Lend does not reach a store in another process.
	Lend func(commit func()) `json:"-"`
}

// Durability says when a batch is done, that is, when its callback is called.
type Durability uint8

// The durability levels of a batch.
const (
	Durable  Durability = iota // done when it is as durable as the store's Class promises
	Deferred                   // done when readers can see it; durable with the next Sync or durable batch
)

// Size returns the size in bytes of the batch's records, documents and labels.
func (b *Batch) Size() int {
	size := 0
	for i := range b.Ops {
		op := &b.Ops[i]
		size += len(op.Label) + len(op.Document.Key) + len(op.Document.Value)
		for k := range op.Records {
			size += op.Records[k].Size()
		}
	}
	return size
}

// Op is one operation of a batch. Kind decides which of the other fields apply.
type Op struct {
	Kind OpKind
	Log  LogID // all kinds except Put and Delete

	Label   string   // Create, Relabel
	Records []Record // Append, Repair: in ascending order of sequence
	// Compress, on Append, hints that the log is worth compressing, until a later Append clears it. Readers see no
	// difference.
	Compress bool
	Ranges   []Range  // Remove: ascending, without overlap
	Erase    bool     // Remove: overwrite the removed records and, if possible, remains of earlier ones
	Seq      uint64   // TruncateBefore, TruncateAfter
	Document Document // Put; Delete uses only its key

	// Conditional makes Put and Delete fail with ErrRevision unless the document's current revision is Expect. An
	// Expect of 0 means that the document must not exist.
	Conditional bool
	Expect      uint64
}

// OpKind is the kind of an operation.
type OpKind uint8

// The kinds of operation. Each comment ends with the errors that make the store refuse the batch.
const (
	// Create creates an empty log with a label. Errors: ErrLogExists.
	Create OpKind = 1 + iota
	// Drop deletes a log and its records. Its ID may be used again. Errors: ErrNoLog.
	Drop
	// Append adds records at the end of a log. Their sequences must ascend and start above the log's last sequence.
	// Skipped sequences count as removed. Errors: ErrNoLog, ErrSequence.
	Append
	// Remove removes records from anywhere in a log, and ignores sequences that are absent. Removing a damaged record
	// clears its damage. Errors: ErrNoLog.
	Remove
	// TruncateBefore removes all records below Seq. If the log's last sequence is lower than Seq-1, it becomes Seq-1.
	// Errors: ErrNoLog.
	TruncateBefore
	// TruncateAfter removes all records above Seq. If the log's last sequence is higher than Seq, it becomes Seq.
	// Errors: ErrNoLog.
	TruncateAfter
	// Put writes a document. Errors: ErrRevision.
	Put
	// Delete removes a document, if it exists. Errors: ErrRevision.
	Delete
	// Repair replaces damaged records with good copies, and leaves undamaged records unchanged. Errors: ErrNoLog, and
	// ErrSequence for a record that the log never had.
	Repair
	// Accept clears [LogState.Cut], to confirm that the log's owner knows of the loss. Errors: ErrNoLog.
	Accept
	// Relabel replaces the label of a log. Only a driver with the capability [Relabels] gets it. Errors: ErrNoLog.
	Relabel
)

var opNames = [...]string{
	"unknown operation", "create", "drop", "append", "remove", "truncate before", "truncate after",
	"put", "delete", "repair", "accept", "relabel",
}

// String returns the name of the kind, for error messages.
func (k OpKind) String() string {
	if int(k) >= len(opNames) {
		k = 0
	}
	return opNames[k]
}
