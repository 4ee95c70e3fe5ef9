package file

import (
	"fmt"
	"math"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/image"
)

// front is what the store will be once everything submitted is applied, as far as it must be known to
// refuse a batch. It is guarded by Store.mu.
type front struct {
	image *image.Image
	lasts map[storage.LogID]uint64 // the last sequence of each log
	// documents are those that the image does not have yet.
	documents map[string]pending
}

// pending is a document on its way.
type pending struct {
	revision uint64 // 0: deleted
	batches  int    // that change it
}

func newFront(im *image.Image) *front {
	f := &front{image: im, lasts: make(map[storage.LogID]uint64), documents: make(map[string]pending)}
	for _, l := range im.Logs(storage.LogID{}, math.MaxInt) {
		f.lasts[l.ID] = l.Last
	}
	return f
}

// admit takes a batch into account, or says why it is refused; then the front is of no use any more. The keys of the documents that it
// changes are added to a list, for settle.
func (f *front) admit(b *storage.Batch, keys []string) ([]string, error) {
	for i := range b.Ops {
		op := &b.Ops[i]
		var err error
		switch op.Kind {
		case storage.Put, storage.Delete:
			var key string
			key, err = f.document(op)
			if err == nil {
				keys = append(keys, key)
			}
		default:
			err = f.log(op)
		}
		if err != nil {
			return keys, b.Refuse(i, err)
		}
	}
	return keys, nil
}

func (f *front) log(op *storage.Op) error {
	last, ok := f.lasts[op.Log]
	if op.Kind == storage.Create {
		if ok {
			return storage.ErrLogExists
		}
		f.lasts[op.Log] = 0
		return nil
	}
	if !ok {
		return storage.ErrNoLog
	}
	switch op.Kind {
	case storage.Drop:
		delete(f.lasts, op.Log)
	case storage.Append:
		if first := op.Records[0].Seq; first <= last {
			return fmt.Errorf("%w: %d, the last is %d", storage.ErrSequence, first, last)
		}
		f.lasts[op.Log] = op.Records[len(op.Records)-1].Seq
	case storage.Repair:
		if highest := op.Records[len(op.Records)-1].Seq; highest > last {
			return fmt.Errorf("%w: %d was never there, the last is %d", storage.ErrSequence, highest, last)
		}
	case storage.TruncateBefore:
		if op.Seq > 0 {
			f.lasts[op.Log] = max(last, op.Seq-1)
		}
	case storage.TruncateAfter:
		f.lasts[op.Log] = min(last, op.Seq)
	}
	return nil
}

func (f *front) document(op *storage.Op) (key string, err error) {
	on, changing := f.documents[string(op.Document.Key)]
	if op.Conditional {
		revision := on.revision
		if !changing {
			revision = f.image.Revision(op.Document.Key)
		}
		if revision != op.Expect {
			return "", fmt.Errorf("%w: %d, not %d", storage.ErrRevision, revision, op.Expect)
		}
	}
	key = string(op.Document.Key)
	on.revision = op.Document.Revision
	if op.Kind == storage.Delete {
		on.revision = 0
	}
	on.batches++
	f.documents[key] = on
	return key, nil
}

// settle notes that changes of documents have been applied.
func (f *front) settle(keys []string) {
	for _, key := range keys {
		if on := f.documents[key]; on.batches > 1 {
			on.batches--
			f.documents[key] = on
		} else {
			delete(f.documents, key)
		}
	}
}
