package diary

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// contents is a snapshot of a store. It is immutable once readers have it: a batch makes a copy that shares the
// unchanged parts.
type contents struct {
	logs      map[storage.LogID]*log
	documents map[string]storage.Document
	epoch     uint64
	state     storage.State
}

func newContents() *contents {
	return &contents{logs: make(map[storage.LogID]*log), documents: make(map[string]storage.Document)}
}

// apply returns the contents after a batch, or the reason for refusing it.
func (c *contents) apply(b *storage.Batch) (*contents, error) {
	next := &contents{maps.Clone(c.logs), maps.Clone(c.documents), c.epoch, c.state}
	for i := range b.Ops {
		if err := next.operate(&b.Ops[i]); err != nil {
			return nil, b.Refuse(i, err)
		}
	}
	next.state.Epoch, next.state.Number = b.Epoch, b.Number
	next.state.Logs, next.state.Documents = uint64(len(next.logs)), uint64(len(next.documents))
	return next, nil
}

func (c *contents) operate(op *storage.Op) error {
	before := c.logs[op.Log]
	switch op.Kind {
	case storage.Put, storage.Delete:
		return c.document(op)
	case storage.Create:
		if before != nil {
			return storage.ErrLogExists
		}
		c.setLog(op.Log, &log{label: op.Label})
		return nil
	}
	if before == nil {
		return storage.ErrNoLog
	}
	if op.Kind == storage.Drop {
		c.setLog(op.Log, nil)
		return nil
	}
	after, err := before.operate(op)
	if err != nil {
		return err
	}
	c.setLog(op.Log, after)
	return nil
}

// setLog replaces a log and updates the totals. nil deletes it.
func (c *contents) setLog(id storage.LogID, after *log) {
	if before := c.logs[id]; before != nil {
		c.state.Records -= uint64(len(before.records))
		c.state.Bytes -= before.bytes
	}
	if after == nil {
		delete(c.logs, id)
		return
	}
	c.logs[id] = after
	c.state.Records += uint64(len(after.records))
	c.state.Bytes += after.bytes
}

func (c *contents) document(op *storage.Op) error {
	key := string(op.Document.Key)
	if revision := c.documents[key].Revision; op.Conditional && revision != op.Expect {
		return fmt.Errorf("%w: %d, not %d", storage.ErrRevision, revision, op.Expect)
	}
	if op.Kind == storage.Delete {
		delete(c.documents, key)
		return nil
	}
	c.documents[key] = cloneDocument(op.Document)
	return nil
}

// cloneDocument returns a deep copy. A batch's bytes are only borrowed, and the caller owns a listed document.
func cloneDocument(d storage.Document) storage.Document {
	d.Key, d.Value = slices.Clone(d.Key), slices.Clone(d.Value)
	return d
}
