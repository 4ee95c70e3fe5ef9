package memory

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/sdk/storage"
)

// The limits of a chunk's format: offsets have four bytes, and subject lengths two.
const (
	maxBatch   = 1 << 30
	maxSubject = 1<<16 - 1
)

// documentOverhead is the size of a document without its key and value.
const documentOverhead = 128

// store is one open store.
type store struct {
	limits storage.Limits
	limit  int64 // bytes of memory; 0 for no limit

	// submitting is held while a batch is applied and its callback runs. It guards the fields down to mu.
	submitting sync.Mutex
	plan       plan
	epoch      uint64
	number     uint64 // of the last batch accepted
	stopped    error  // why no batch is accepted

	mu        sync.RWMutex // guards all below
	logs      map[storage.LogID]*log
	ids       []storage.LogID // of the logs, sorted
	regions   regions
	documents btree.Map[string, *storage.Document]
	memory    int64         // total memory usage
	applied   storage.State // epoch and number of the last batch, and all counts
}

var _ storage.Store = (*store)(nil)

func newStore(limit int64) *store {
	return &store{limits: Driver{}.Describe().Limits, limit: limit, epoch: 1, logs: make(map[storage.LogID]*log)}
}

// opening returns the store's state at the start of an epoch.
func (s *store) opening() storage.Opening {
	return storage.Opening{Epoch: s.epoch, Previous: s.applied, Class: storage.SurvivesNothing}
}

// Submit implements [storage.Store]. The batch is done when it returns.
func (s *store) Submit(b *storage.Batch, done func(error)) error {
	s.submitting.Lock()
	defer s.submitting.Unlock()
	switch {
	case s.stopped != nil:
		return s.stopped
	case b.Epoch != s.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the store is at %d", storage.ErrFenced, b.Epoch, s.epoch)
	case b.Number != s.number+1:
		return fmt.Errorf("%w: number %d after %d", storage.ErrMalformed, b.Number, s.number)
	}
	s.number++
	err := s.plan.check(s, b)
	if err != nil {
		s.stopped = fmt.Errorf("%w: %w", storage.ErrStopped, err)
	} else {
		s.apply(b)
	}
	done(err)
	return nil
}

// apply applies a batch that has passed the plan's check.
func (s *store) apply(b *storage.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range b.Ops {
		switch op := &b.Ops[i]; op.Kind {
		case storage.Put:
			s.put(&op.Document)
		case storage.Delete:
			s.delete(string(op.Document.Key))
		case storage.Create:
			s.create(op.Log, op.Label)
		case storage.Drop:
			s.drop(op.Log)
		default:
			s.change(s.logs[op.Log], op)
		}
	}
	s.regions.unmapSpent()
	s.applied.Epoch, s.applied.Number = b.Epoch, b.Number
}

// change applies an operation to a log, and updates the store's totals.
func (s *store) change(l *log, op *storage.Op) {
	count := l.count
	bytes := l.bytes
	memory := l.memory
	switch op.Kind {
	case storage.Append:
		l.append(op.Records)
	case storage.Remove:
		for _, r := range op.Ranges {
			l.remove(r, op.Erase)
		}
	case storage.TruncateBefore:
		l.truncateBefore(op.Seq)
	case storage.TruncateAfter:
		l.truncateAfter(op.Seq)
	}
	s.count(l.count-count, l.bytes-bytes, l.memory-memory)
}

// count adds to the store's totals.
func (s *store) count(records, bytes int, memory int64) {
	s.applied.Records += uint64(records)
	s.applied.Bytes += uint64(bytes)
	s.memory += memory
}

func (s *store) create(id storage.LogID, label string) {
	s.logs[id] = &log{label: label, regions: &s.regions}
	at, _ := slices.BinarySearchFunc(s.ids, id, compareIDs)
	s.ids = slices.Insert(s.ids, at, id)
	s.applied.Logs++
	s.memory += logOverhead + int64(len(label))
}

func (s *store) drop(id storage.LogID) {
	l := s.logs[id]
	s.count(-l.count, -l.bytes, -l.memory-logOverhead-int64(len(l.label)))
	l.drop(0, len(l.chunks))
	delete(s.logs, id)
	at, _ := slices.BinarySearchFunc(s.ids, id, compareIDs)
	s.ids = slices.Delete(s.ids, at, at+1)
	s.applied.Logs--
}

func compareIDs(a, b storage.LogID) int { return slices.Compare(a[:], b[:]) }

func (s *store) put(d *storage.Document) {
	kept := *d
	kept.Key, kept.Value = slices.Clone(d.Key), slices.Clone(d.Value)
	before, _ := s.documents.Set(string(d.Key), &kept)
	s.exchange(before, &kept)
}

func (s *store) delete(key string) {
	before, _ := s.documents.Delete(key)
	s.exchange(before, nil)
}

// exchange updates the totals for a replaced document. Either may be nil.
func (s *store) exchange(before, after *storage.Document) {
	if before != nil {
		s.applied.Documents--
		s.memory -= documentMemory(before)
	}
	if after != nil {
		s.applied.Documents++
		s.memory += documentMemory(after)
	}
}

func documentMemory(d *storage.Document) int64 {
	return int64(documentOverhead + 2*len(d.Key) + len(d.Value))
}

// Sync implements [storage.Store]. It has nothing to do.
func (s *store) Sync(context.Context) error { return nil }

// Reopen implements [storage.Store].
func (s *store) Reopen(context.Context) (storage.Opening, error) {
	s.submitting.Lock()
	defer s.submitting.Unlock()
	s.epoch++
	s.number, s.stopped = 0, nil
	return s.opening(), nil
}

// Close implements [storage.Store].
func (s *store) Close(context.Context) (storage.State, error) {
	s.submitting.Lock()
	defer s.submitting.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = storage.ErrClosed
	for _, l := range s.logs {
		l.drop(0, len(l.chunks))
	}
	s.regions.close()
	return s.applied, nil
}
