package storagetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Model is the simplest possible implementation of a store's contents. The kit compares stores with it, and it defines
// the contract wherever the text is ambiguous. It is not safe for concurrent use.
type Model struct {
	Logs      map[storage.LogID]*Log
	Documents map[string]storage.Document
}

// Log is a log of a model.
type Log struct {
	Label   string
	Last    uint64
	Records []storage.Record // in ascending order of sequence
}

// NewModel returns the model of an empty store.
func NewModel() *Model {
	return &Model{Logs: make(map[storage.LogID]*Log), Documents: make(map[string]storage.Document)}
}

// Clone returns a copy that can be changed independently.
func (m *Model) Clone() *Model {
	c := &Model{Logs: make(map[storage.LogID]*Log, len(m.Logs)), Documents: maps.Clone(m.Documents)}
	for id, log := range m.Logs {
		c.Logs[id] = &Log{log.Label, log.Last, slices.Clone(log.Records)}
	}
	return c
}

// Apply applies a batch, or refuses it with a [*storage.RefusedError] and changes
// nothing. It copies what it keeps.
func (m *Model) Apply(b *storage.Batch, limits storage.Limits) error {
	if err := b.Refusal(limits); err != nil {
		return err
	}
	after := m.Clone()
	for i := range b.Ops {
		if err := after.operate(&b.Ops[i]); err != nil {
			return b.Refuse(i, err)
		}
	}
	*m = *after
	return nil
}

func (m *Model) operate(op *storage.Op) error {
	log := m.Logs[op.Log]
	switch op.Kind {
	case storage.Put, storage.Delete:
		return m.document(op)
	case storage.Create:
		if log != nil {
			return storage.ErrLogExists
		}
		m.Logs[op.Log] = &Log{Label: op.Label}
		return nil
	}
	if log == nil {
		return storage.ErrNoLog
	}
	switch op.Kind {
	case storage.Drop:
		delete(m.Logs, op.Log)
	case storage.Relabel:
		log.Label = op.Label
	case storage.Append:
		return log.append(op.Records)
	case storage.Repair: // a model has no damaged records
		if last := op.Records[len(op.Records)-1].Seq; last > log.Last {
			return fmt.Errorf("%w: %d was never there", storage.ErrSequence, last)
		}
	case storage.Remove:
		for _, r := range op.Ranges {
			log.keep(func(seq uint64) bool { return !r.Contains(seq) })
		}
	case storage.TruncateBefore:
		log.keep(func(seq uint64) bool { return seq >= op.Seq })
		if op.Seq > 0 {
			log.Last = max(log.Last, op.Seq-1)
		}
	case storage.TruncateAfter:
		log.keep(func(seq uint64) bool { return seq <= op.Seq })
		log.Last = min(log.Last, op.Seq)
	}
	return nil
}

func (m *Model) document(op *storage.Op) error {
	key := string(op.Document.Key)
	if op.Conditional && m.Documents[key].Revision != op.Expect {
		return fmt.Errorf("%w: %d, not %d", storage.ErrRevision, m.Documents[key].Revision, op.Expect)
	}
	if op.Kind == storage.Delete {
		delete(m.Documents, key)
		return nil
	}
	d := op.Document
	d.Key = slices.Clone(d.Key)
	d.Value = slices.Clone(d.Value)
	m.Documents[key] = d
	return nil
}

func (l *Log) append(records []storage.Record) error {
	if first := records[0].Seq; first <= l.Last {
		return fmt.Errorf("%w: %d, the last is %d", storage.ErrSequence, first, l.Last)
	}
	for _, r := range records {
		l.Records = append(l.Records, cloned(r))
		l.Last = r.Seq
	}
	return nil
}

func (l *Log) keep(wanted func(seq uint64) bool) {
	l.Records = slices.DeleteFunc(l.Records, func(r storage.Record) bool { return !wanted(r.Seq) })
}

// cloned returns a deep copy of a record.
func cloned(r storage.Record) storage.Record {
	r.Subject = slices.Clone(r.Subject)
	r.Header = slices.Clone(r.Header)
	r.Payload = slices.Clone(r.Payload)
	return r
}

// Info returns the LogInfo that a store should list for the log.
func (l *Log) Info(id storage.LogID) storage.LogInfo {
	info := storage.LogInfo{ID: id, Label: l.Label, First: l.Last + 1, Last: l.Last}
	for i := range l.Records {
		info.First = min(info.First, l.Records[i].Seq)
		info.Count++
		info.Bytes += uint64(l.Records[i].Size())
	}
	return info
}

// Answer returns the records that all pages of a query should hold together, with all fields.
func (l *Log) Answer(q *storage.Query) []storage.Record {
	var answer []storage.Record
	for _, seq := range q.Seqs {
		if i, found := slices.BinarySearchFunc(l.Records, seq, bySeq); found {
			answer = append(answer, l.Records[i])
		}
	}
	if len(q.Seqs) > 0 {
		return answer
	}
	for _, r := range l.Records {
		if r.Seq >= q.From && (q.To == 0 || r.Seq <= q.To) {
			answer = append(answer, r)
		}
	}
	if q.Reverse {
		slices.Reverse(answer)
	}
	return answer
}

func bySeq(r storage.Record, seq uint64) int { return cmp.Compare(r.Seq, seq) }

// State returns the model's totals. Epoch and Number are zero.
func (m *Model) State() storage.State {
	state := storage.State{Logs: uint64(len(m.Logs)), Documents: uint64(len(m.Documents))}
	for id, log := range m.Logs {
		info := log.Info(id)
		state.Records += info.Count
		state.Bytes += info.Bytes
	}
	return state
}
