package script

import (
	"context"
	"fmt"
	"reflect"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Shelf is the store.
type Shelf struct{}

// Describe implements storage.Driver.
func (Shelf) Describe() storage.Description {
	return storage.Description{
		Name: "shelf", Summary: "Says what the script says", Options: table,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local | storage.Filters | storage.Erases,
		Limits:       storage.Limits{Batch: 100000, Ops: 100, Record: 10000, Subject: 1000, Header: 1000, Document: 1000, Key: 100, Label: 100},
	}
}

// Log is the log that the store has.
var Log = storage.LogID{1, 2, 15: 3}

// Open implements storage.Driver.
func (Shelf) Open(_ context.Context, s *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	return shelf{}, storage.Opening{
		Epoch: 5, Previous: state, Class: storage.SurvivesPower, Damage: damage,
	}, opened(s, h)
}

var (
	state  = storage.State{Epoch: 4, Number: 9, Logs: 1, Records: 3, Bytes: 300, Documents: 2}
	damage = []storage.Damage{
		{Log: Log, Range: storage.Range{First: 2, Last: 3}, Where: "file 1", Bytes: 20, Why: "the sum is wrong", Acknowledged: true},
		{Key: []byte("key"), Why: "cut off"},
	}
)

type shelf struct{}

func records() []storage.Record {
	all := []storage.Record{
		{Seq: 4, Time: Now.UnixNano(), Subject: []byte("orders"), Header: []byte("NATS/1.0\r\n\r\n"), Payload: []byte("tea")},
		{Seq: 6, Time: -1, Payload: []byte("milk")},
	}
	for i := range all {
		all[i].Sum = storage.RecordSum(&all[i])
	}
	return all
}

func document() storage.Document {
	d := storage.Document{Key: []byte("key"), Value: []byte("value"), Revision: 8}
	d.Sum = storage.DocumentSum(&d)
	return d
}

// Batches are what the store is given. It takes the first and refuses the second.
func Batches() []*storage.Batch {
	return []*storage.Batch{{Epoch: 5, Number: 1, Durability: storage.Deferred, Ops: []storage.Op{
		{Kind: storage.Create, Log: Log, Label: "orders"},
		{Kind: storage.Append, Log: Log, Records: records()},
		{Kind: storage.Remove, Log: Log, Ranges: []storage.Range{{First: 1, Last: 2}, {First: 4, Last: 4}}, Erase: true},
		{Kind: storage.TruncateBefore, Log: Log, Seq: 3},
		{Kind: storage.Put, Document: document(), Conditional: true, Expect: 7},
	}}, {Epoch: 5, Number: 2, Ops: []storage.Op{{Kind: storage.Accept, Log: Log}, {Kind: storage.Drop, Log: storage.LogID{9}}}}}
}

// Submit implements storage.Store.
func (shelf) Submit(batch *storage.Batch, done func(error)) error {
	for i, known := range Batches() {
		switch {
		case !reflect.DeepEqual(batch, known):
		case i == 0:
			done(nil)
			return nil
		default:
			done(batch.Refuse(1, storage.ErrNoLog))
			return nil
		}
	}
	return unexpected(batch)
}

// Sync implements storage.Store.
func (shelf) Sync(context.Context) error { return nil }

// Queries are what is read. The second one begins with a damaged record.
func Queries() []*storage.Query {
	return []*storage.Query{
		{Log: Log, From: 4, To: 9, Reverse: true, Fields: storage.Subject | storage.Payload, MaxRecords: 2, MaxBytes: 1000, Subjects: []string{"orders", "bills.*"}},
		{Log: Log, Seqs: []uint64{2, 4}, Fields: storage.AllFields},
	}
}

// Read implements storage.Store.
func (shelf) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	known := Queries()
	if reflect.DeepEqual(q, known[1]) {
		return fmt.Errorf("%w: %w", storage.ErrMalformed, &storage.DamageError{Damage: damage[0]})
	}
	if !reflect.DeepEqual(q, known[0]) {
		return unexpected(q)
	}
	for _, r := range records() {
		f.Add(&r, q.Fields)
	}
	f.More, f.Next = true, 3
	return nil
}

// Logs implements storage.Store.
func (shelf) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if from != Log || n != 10 {
		return nil, unexpected(from)
	}
	return []storage.LogInfo{{ID: Log, Label: "orders",
		First: 4, Last: 6, Count: 2, Bytes: 100, Cut: &storage.Cut{After: 6, Bytes: 50, Acknowledged: true}, Damage: []storage.Range{{First: 2, Last: 3}}}}, nil
}

// Documents implements storage.Store. A bound that is empty is not the same as none.
func (shelf) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if string(from) != "a" || n != 10 {
		return nil, unexpected(from)
	}
	if to != nil && len(to) == 0 {
		return nil, nil
	}
	if string(to) != "z" {
		return nil, unexpected(to)
	}
	return []storage.Document{document()}, nil
}

// Check implements storage.Store.
func (shelf) Check(_ context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	if string(cursor) != "cursor" || budget != 1000 {
		return storage.CheckSlice{}, unexpected(cursor)
	}
	return storage.CheckSlice{Cursor: []byte("next"), Bytes: 900, Damage: damage}, nil
}

// Reopen implements storage.Store: it can only be read from then on.
func (shelf) Reopen(context.Context) (storage.Opening, error) {
	return storage.Opening{Epoch: 6, Previous: state, Class: storage.SurvivesProcess, Unwritable: storage.ErrFull}, nil
}

// Close implements storage.Store.
func (shelf) Close(context.Context) (storage.State, error) { return state, nil }
