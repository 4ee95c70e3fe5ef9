package file

import (
	"fmt"
	"math"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
)

// validator tracks the state that the store will have once all submitted batches are applied, as far as it is needed to
// refuse an invalid batch. Store.mu guards it.
type validator struct {
	image *image.Image
	lasts map[storage.LogID]uint64 // the last sequence of each log
	// documents holds the document changes that the image does not have yet.
	documents map[string]pendingDocument
}

// pendingDocument is a document with changes that are submitted but not applied.
type pendingDocument struct {
	revision uint64 // 0 if it is deleted
	batches  int    // number of pending changes
}

func newValidator(im *image.Image) *validator {
	v := &validator{image: im, lasts: make(map[storage.LogID]uint64), documents: make(map[string]pendingDocument)}
	for _, l := range im.Logs(storage.LogID{}, math.MaxInt) {
		v.lasts[l.ID] = l.Last
	}
	return v
}

// admit records the effect of a batch, or returns why it is refused; the validator is unusable after that. It appends
// the keys of the changed documents to keys, for release.
func (v *validator) admit(b *storage.Batch, keys []string) ([]string, error) {
	for i := range b.Ops {
		op := &b.Ops[i]
		var err error
		switch op.Kind {
		case storage.Put, storage.Delete:
			var key string
			key, err = v.document(op)
			if err == nil {
				keys = append(keys, key)
			}
		default:
			err = v.log(op)
		}
		if err != nil {
			return keys, b.Refuse(i, err)
		}
	}
	return keys, nil
}

func (v *validator) log(op *storage.Op) error {
	last, ok := v.lasts[op.Log]
	if op.Kind == storage.Create {
		if ok {
			return storage.ErrLogExists
		}
		v.lasts[op.Log] = 0
		return nil
	}
	if !ok {
		return storage.ErrNoLog
	}
	switch op.Kind {
	case storage.Drop:
		delete(v.lasts, op.Log)
	case storage.Append:
		if first := op.Records[0].Seq; first <= last {
			return fmt.Errorf("%w: %d, the last is %d", storage.ErrSequence, first, last)
		}
		v.lasts[op.Log] = op.Records[len(op.Records)-1].Seq
	case storage.Repair:
		if highest := op.Records[len(op.Records)-1].Seq; highest > last {
			return fmt.Errorf("%w: %d was never there, the last is %d", storage.ErrSequence, highest, last)
		}
	case storage.TruncateBefore:
		if op.Seq > 0 {
			v.lasts[op.Log] = max(last, op.Seq-1)
		}
	case storage.TruncateAfter:
		v.lasts[op.Log] = min(last, op.Seq)
	}
	return nil
}

func (v *validator) document(op *storage.Op) (key string, err error) {
	doc, changing := v.documents[string(op.Document.Key)]
	if op.Conditional {
		revision := doc.revision
		if !changing {
			revision = v.image.Revision(op.Document.Key)
		}
		if revision != op.Expect {
			return "", fmt.Errorf("%w: %d, not %d", storage.ErrRevision, revision, op.Expect)
		}
	}
	key = string(op.Document.Key)
	doc.revision = op.Document.Revision
	if op.Kind == storage.Delete {
		doc.revision = 0
	}
	doc.batches++
	v.documents[key] = doc
	return key, nil
}

// release forgets document changes that have been applied to the image.
func (v *validator) release(keys []string) {
	for _, key := range keys {
		if doc := v.documents[key]; doc.batches > 1 {
			doc.batches--
			v.documents[key] = doc
		} else {
			delete(v.documents, key)
		}
	}
}
