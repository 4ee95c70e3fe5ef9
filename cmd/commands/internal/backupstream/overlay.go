package backupstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// overlay is a store with one stream of a backup. Changes stay in memory. It has one writer for each log and document,
// so it checks no epochs or revisions. A batch that fails may be applied in part.
type overlay struct {
	mu        sync.Mutex // guards all below, once the store is complete
	logs      map[storage.LogID]*log
	documents map[string]storage.Document
}

func newOverlay() *overlay {
	return &overlay{logs: make(map[storage.LogID]*log), documents: make(map[string]storage.Document)}
}

func (o *overlay) create(id storage.LogID, label string) *log {
	l := &log{ID: id, Label: label, removed: make(map[uint64]bool)}
	l.First = 1
	o.logs[id] = l
	return l
}

func (o *overlay) put(d *storage.Document) { o.documents[string(d.Key)] = cloneDocument(d) }

// complete gives the logs their states, and the file that has their chunks.
func (o *overlay) complete(states []storage.LogInfo, file io.ReaderAt) {
	for _, state := range states {
		if l := o.logs[state.ID]; l != nil {
			l.LogInfo = state
			l.file = file
		}
	}
}

// Submit implements storage.Store.
func (o *overlay) Submit(batch *storage.Batch, done func(error)) error {
	var err error
	o.mu.Lock()
	for i := 0; i < len(batch.Ops) && err == nil; i++ {
		err = o.apply(&batch.Ops[i])
	}
	o.mu.Unlock()
	done(err)
	return nil
}

func (o *overlay) apply(op *storage.Op) error {
	l := o.logs[op.Log]
	switch {
	case op.Kind == storage.Put:
		o.put(&op.Document)
	case op.Kind == storage.Delete:
		delete(o.documents, string(op.Document.Key))
	case op.Kind == storage.Create && l != nil:
		return storage.ErrLogExists
	case op.Kind == storage.Create:
		o.create(op.Log, op.Label)
	case l == nil:
		return storage.ErrNoLog
	case op.Kind == storage.Drop:
		delete(o.logs, op.Log)
	default:
		return change(l, op)
	}
	return nil
}

// change applies an operation on the records of a log.
func change(l *log, op *storage.Op) error {
	switch op.Kind {
	case storage.Append:
		return l.append(op.Records)
	case storage.Remove:
		for _, r := range op.Ranges {
			if err := l.remove(r); err != nil {
				return err
			}
		}
		return nil
	case storage.TruncateBefore:
		return l.truncateBefore(op.Seq)
	case storage.TruncateAfter:
		return l.truncateAfter(op.Seq)
	case storage.Repair, storage.Accept: // a verified backup has no damage
		return nil
	}
	return fmt.Errorf("%w: %v", storage.ErrMalformed, op.Kind)
}

// Read implements storage.Store.
func (o *overlay) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	f.Reset()
	if o.logs[q.Log] == nil {
		return storage.ErrNoLog
	}
	return o.logs[q.Log].read(q, f)
}

// Logs implements storage.Store.
func (o *overlay) Logs(_ context.Context, from storage.LogID, n int) (list []storage.LogInfo, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, l := range o.logs {
		if bytes.Compare(id[:], from[:]) >= 0 {
			list = append(list, l.LogInfo)
		}
	}
	slices.SortFunc(list, func(a, b storage.LogInfo) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return list[:min(n, len(list))], nil
}

// Documents implements storage.Store.
func (o *overlay) Documents(_ context.Context, from, to []byte, n int) (list []storage.Document, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, d := range o.documents {
		if key >= string(from) && (to == nil || key < string(to)) {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b storage.Document) int { return bytes.Compare(a.Key, b.Key) })
	list = list[:min(n, len(list))]
	for i := range list {
		list[i] = cloneDocument(&list[i])
	}
	return list, nil
}

// Sync implements storage.Store.
func (*overlay) Sync(context.Context) error { return nil }

// Check implements storage.Store.
func (*overlay) Check(context.Context, []byte, int64) (storage.CheckSlice, error) {
	return storage.CheckSlice{}, nil
}

// Reopen implements storage.Store. It fails, because a batch may have been applied in part.
func (*overlay) Reopen(context.Context) (storage.Opening, error) {
	return storage.Opening{}, errors.New("a stream in a backup cannot be reopened")
}

// Close implements storage.Store. All sessions share the store, so it stays open.
func (*overlay) Close(context.Context) (storage.State, error) { return storage.State{}, nil }

// onlyStore implements engine.Stores for an overlay, without a catalogue.
type onlyStore struct{ store *overlay }

const storeName = "backup"

func (s onlyStore) Open(context.Context, string) (engine.Session, error) {
	return engine.Session{
		Store: s.store, Opening: storage.Opening{Epoch: 1, Class: storage.SurvivesPower},
		Description: storage.Description{Name: storeName, Capabilities: storage.Persistent | storage.Local},
	}, nil
}

func (onlyStore) Names() []string                            { return []string{storeName} }
func (onlyStore) Place(storage.LogID, string, string) error  { return nil }
func (onlyStore) Where(storage.LogID) string                 { return "" }
func (onlyStore) Placed(func(storage.LogID, string, string)) {}
func (onlyStore) Forget(storage.LogID) error                 { return nil }
