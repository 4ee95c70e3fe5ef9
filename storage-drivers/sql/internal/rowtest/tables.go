package rowtest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

var logA = storage.LogID{15: 1}

// Tables tests a store whose tables are changed directly.
func (s Subject) Tables(t *testing.T) {
	t.Run("the epoch in the row fences", s.fencedByRow)
	t.Run("reopening does not take the store back", s.reopenAfterTakeover)
	t.Run("reopening after a reopening that was not confirmed", s.reopenAfterUnconfirmed)
	t.Run("a database that went back in time", s.wentBack)
	if s.Driver.Describe().Capabilities&storage.Local == 0 {
		t.Run("a database that lags is not read", s.lagging)
		t.Run("a reader sees one moment, and leaves the store to its owner", s.readsOneMoment)
		t.Run("a claim waits for the owner", s.claimsWaitForTheOwner)
		t.Run("a claim is answered only while the host polls", s.answersOnlyWhileItsHostPolls)
	}
	t.Run("tables of a newer program", s.newerTables)
	t.Run("a row deleted by hand", s.deletedRow)
	t.Run("a damaged document", s.damagedDocument)
	t.Run("a document deleted by hand", s.deletedDocument)
	t.Run("documents of the first tables", s.olderDocuments)
	t.Run("views", s.views)
	t.Run("views name accounts and streams, and show any bytes", s.namesInViews)
	t.Run("what is not in order is refused with the batches before it done", s.refusedInGroup)
}

// fencedByRow takes the store over in the table itself. That row decides, regardless of locks.
func (s Subject) fencedByRow(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 3, 10))
	s.Execute(t, settings, "UPDATE {store} SET epoch = epoch + 1, holder = 'process 7 on elsewhere'")
	err := w.Try(w.Append(logA, 1, 10))
	if !errors.Is(err, storage.ErrFenced) || !strings.Contains(err.Error(), "process 7 on elsewhere") {
		t.Fatalf("%v, want: %v, and by whom", err, storage.ErrFenced)
	}
	if err := w.Try(w.Append(logA, 1, 10)); !errors.Is(err, storage.ErrStopped) || !errors.Is(err, storage.ErrFenced) {
		t.Errorf("after that: %v", err)
	}
	if _, err := store.Reopen(context.Background()); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("reopen: %v, want: %v", err, storage.ErrFenced)
	}
	infos, err := store.Logs(context.Background(), storage.LogID{}, 9)
	if err != nil || len(infos) != 1 || infos[0].Last != 3 {
		t.Errorf("the store holds %+v (%v)", infos, err)
	}
}

func (s Subject) newerTables(t *testing.T) {
	settings := s.Settings(t)
	store, _ := s.Open(t, settings)
	if _, err := store.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	s.Execute(t, settings, "INSERT INTO {migrations} (version, name) VALUES (99, 'of next year')")
	if _, _, err := s.open(t, settings); err == nil ||
		!strings.Contains(err.Error(), "version 99 is from a newer program") {
		t.Errorf("opened: %v", err)
	}
}

// deletedRow deletes a record directly. Reads cannot detect that, so Check must.
func (s Subject) deletedRow(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 5, 10))
	s.Execute(t, settings, "DELETE FROM {records} WHERE seq = 3")
	slice, err := store.Check(context.Background(), nil, 1<<20)
	if err != nil || len(slice.Damage) != 1 || slice.Damage[0].Log != logA {
		t.Errorf("check found %+v (%v)", slice, err)
	}
}

func (s Subject) damagedDocument(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	putDocuments(t, NewWriter(store, opening, 0), "a", "b", "c")
	s.Execute(t, settings, "UPDATE {documents} SET revision = 9 WHERE revision = 3")
	ctx := context.Background()
	var damage *storage.DamageError
	if list, err := store.Documents(ctx, nil, nil, 9); !errors.As(err, &damage) || len(list) != 2 {
		t.Errorf("listed %d documents (%v), want those before the damaged one, and the damage", len(list), err)
	}
	if _, err := store.Documents(ctx, []byte("c"), nil, 9); !errors.As(err, &damage) || string(damage.Key) != "c" {
		t.Errorf("from the damaged one: %v", err)
	}
	expectDamaged(t, store, "c")
}

// deletedDocument deletes documents directly. They count as damage until they are rewritten or deleted.
func (s Subject) deletedDocument(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	putDocuments(t, w, "a", "b", "c")
	s.Execute(t, settings, "DELETE FROM {documents} WHERE revision > 1")
	expectDamaged(t, store, "b", "c")
	putDocuments(t, w, "b")
	w.Must(t, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("c")}})
	expectDamaged(t, store)
}

// olderDocuments misses a document that was written before names had their table.
func (s Subject) olderDocuments(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	putDocuments(t, NewWriter(store, opening, 0), "a", "b")
	if _, err := store.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	s.Execute(t, settings, "DROP TABLE {document_names}")
	s.Execute(t, settings, "DELETE FROM {migrations} WHERE version > 1")
	store, _ = s.Open(t, settings)
	defer store.Close(context.Background())
	s.Execute(t, settings, "DELETE FROM {documents} WHERE revision = 2")
	expectDamaged(t, store, "b")
}

// putDocuments writes documents with revisions from 1 on.
func putDocuments(t *testing.T, w *Writer, keys ...string) {
	t.Helper()
	for i, key := range keys {
		d := storage.Document{Key: []byte(key), Value: []byte("value of " + key), Revision: uint64(i + 1)}
		d.Sum = storage.DocumentSum(&d)
		w.Must(t, storage.Op{Kind: storage.Put, Document: d})
	}
}

// expectDamaged expects a check to find these documents, and nothing else.
func expectDamaged(t *testing.T, store storage.Store, keys ...string) {
	t.Helper()
	slice, err := store.Check(context.Background(), nil, 1<<20)
	if err != nil ||
		!slices.EqualFunc(slice.Damage, keys, func(d storage.Damage, key string) bool { return string(d.Key) == key }) {
		t.Errorf("check found %+v (%v), want %q", slice, err, keys)
	}
}

// views queries the views.
func (s Subject) views(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	r := storage.Record{
		Seq:     1,
		Time:    time.Date(2026, 1, 5, 12, 0, 0, 1500, time.UTC).UnixNano(),
		Subject: []byte("orders.new"),
		Header:  []byte("h"),
		Payload: []byte("größe"),
	}
	r.Sum = storage.RecordSum(&r)
	w.Must(t, Create(logA), storage.Op{Kind: storage.Append, Log: logA, Records: []storage.Record{r}})
	d := storage.Document{Key: []byte("consumers/a"), Value: []byte("state"), Revision: 1}
	d.Sum = storage.DocumentSum(&d)
	w.Must(t, storage.Op{Kind: storage.Put, Document: d})
	for _, view := range []string{
		"{messages} WHERE log = 'ORDERS' AND seq = 1 AND subject = 'orders.new' AND header = 'h' AND size = 18",
		"{log_states} WHERE log = 'ORDERS' AND id = '" + logA.String() + "' AND count = 1 AND last = 1 AND bytes = 18",
		"{document_texts} WHERE name = 'consumers/a' AND value = 'state' AND size = 5",
	} {
		if n := s.Count(t, settings, view); n != 1 {
			t.Errorf("the view does not show what was stored: %s", view)
		}
	}
}

func (s Subject) namesInViews(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	for i, label := range []string{"js a b/ü/Größe messages", "js a b/ü/Größe index", "a/b", ""} {
		log := storage.LogID{15: byte(i)}
		op := w.Append(log, 9, 0)
		for k, payload := range []string{
			"größe €\\ 😀", "", "a\x00b", "\xff", "\xc3", "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe0\x80\x80",
		} {
			op.Records[k].Payload = []byte(payload)
			op.Records[k].Sum = storage.RecordSum(&op.Records[k])
		}
		w.Must(t, storage.Op{Kind: storage.Create, Log: log, Label: label}, op)
	}
	for view, want := range map[string]int{
		"{messages} WHERE account = 'a b/ü' AND stream = 'Größe'":         9,
		"{messages} WHERE stream = 'größe'":                               0,
		"{messages} WHERE account IS NULL AND stream IS NULL":             27,
		"{messages} WHERE stream = 'Größe' AND payload LIKE 'größe €_ 😀'": 1,
		"{log_states} WHERE account = 'a b/ü' AND stream = 'Größe'":       2,
	} {
		if n := s.Count(t, settings, view); n != want {
			t.Errorf("%s: %d rows, want %d", view, n, want)
		}
	}
}

// refusedInGroup submits several batches at once, of which one is refused. The earlier ones must succeed.
func (s Subject) refusedInGroup(t *testing.T) {
	store, opening := s.Open(t, s.Settings(t))
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA))
	const batches, wrong = 20, 12
	results := make(chan error, batches)
	for i := range uint64(batches) {
		op := w.Append(logA, 1, 10)
		if i == wrong {
			op = storage.Op{Kind: storage.Create, Log: logA}
		}
		// Nothing has been written while the first ones are being committed, so some share a transaction.
		err := store.Submit(&storage.Batch{
			Epoch: opening.Epoch, Number: 2 + i, Ops: []storage.Op{op},
		}, func(err error) { results <- err })
		if errors.Is(err, storage.ErrStopped) && i > wrong {
			results <- err
		} else if err != nil {
			t.Fatal(err)
		}
	}
	for i := range batches {
		err := <-results
		switch {
		case i < wrong && err != nil:
			t.Errorf("batch %d: %v", i, err)
		case i == wrong && !errors.Is(err, storage.ErrLogExists):
			t.Errorf("the wrong one: %v", err)
		case i > wrong && !errors.Is(err, storage.ErrStopped):
			t.Errorf("batch %d after the wrong one: %v", i, err)
		}
	}
	next, err := store.Reopen(context.Background())
	if err != nil || next.Previous.Number != 1+wrong || next.Previous.Records != wrong {
		t.Errorf("reopened: %+v (%v)", next, err)
	}
}
