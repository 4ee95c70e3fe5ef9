package storage

// Batch is a change of a store: all its operations take effect, in order, or
// none does.
type Batch struct {
	Epoch      uint64 // of the store's last opening
	Number     uint64 // 1 for the first batch of an epoch, then one more each
	Durability Durability
	Ops        []Op
	// Lend, if not nil, offers the submitter's goroutine. A store may call it during Submit, once, with a function that commits what waits, and need
	// not wake anybody else then: the submitter calls that function next, without any lock, and it takes as long as the disk. In another
	// process nobody sees the offer.
	Lend func(commit func()) `json:"-"`
}

// Durability says what the submitter waits for.
type Durability uint8

// The durabilities.
const (
	Durable  Durability = iota // done when it survives what the store's class says
	Deferred                   // done when readers can see it; durable with the next Sync or durable batch
)

// Size is the number of bytes that the batch's records, documents and labels
// count for.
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

// Op is one operation. Which members count depends on the kind.
type Op struct {
	Kind OpKind
	Log  LogID // for all but documents

	Label    string   // Create
	Records  []Record // Append, Repair: by rising sequence
	Compress bool     // Append: the log is worth compressing, until an Append says otherwise. A hint, which readers never notice
	Ranges   []Range  // Remove: rising, without overlap
	Erase    bool     // Remove: overwrite what is removed, and if possible what is left of records removed earlier
	Seq      uint64   // TruncateBefore, TruncateAfter
	Document Document // Put; Delete: its key

	// Conditional: Put and Delete are refused with ErrRevision unless the document's
	// revision is Expect; 0 means that there is none.
	Conditional bool
	Expect      uint64
}

// OpKind is the kind of an operation.
type OpKind uint8

// The kinds of operations, with what refuses the batch.
const (
	// Create makes an empty log with a label. ErrLogExists.
	Create OpKind = 1 + iota
	// Drop removes a log and all it holds; its identity may be created again. ErrNoLog.
	Drop
	// Append adds records at the end. Their sequences rise, and the first is above the
	// log's last; gaps are as if removed. ErrNoLog, ErrSequence.
	Append
	// Remove takes records out, wherever they are; sequences that are not there do not
	// matter. A damaged record that is removed is no damage any more. ErrNoLog.
	Remove
	// TruncateBefore removes all records below Seq. If the log's last is
	// lower than Seq-1, it becomes Seq-1. ErrNoLog.
	TruncateBefore
	// TruncateAfter removes all records above Seq, and Seq becomes the last of the log if
	// it was higher. ErrNoLog.
	TruncateAfter
	// Put writes a document. ErrRevision.
	Put
	// Delete removes a document, if it is there. ErrRevision.
	Delete
	// Repair puts records back in the place of damaged ones. A record that
	// is not damaged is left as it is. ErrNoLog, ErrSequence if one was never there.
	Repair
	// Accept clears the log's Cut: whoever owns the log knows of it. ErrNoLog.
	Accept
)

var opNames = [...]string{"unknown operation", "create", "drop", "append", "remove", "truncate before", "truncate after",
	"put", "delete", "repair", "accept"}

// String is the kind in words, for messages.
func (k OpKind) String() string {
	if int(k) >= len(opNames) {
		k = 0
	}
	return opNames[k]
}
