package rowtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// reopenAfterTakeover reopens a store that has had no chance to notice the other server. After a failover, that
// server may even have the same epoch.
func (s Subject) reopenAfterTakeover(t *testing.T) {
	for _, epoch := range []string{"epoch + 1", "epoch"} {
		settings := s.Settings(t)
		store, opening := s.Open(t, settings)
		NewWriter(store, opening, 0).Must(t, Create(logA))
		s.Execute(t, settings, "UPDATE {store} SET epoch = "+epoch+", holder = 'process 7 on elsewhere'")
		if _, err := store.Reopen(t.Context()); !errors.Is(err, storage.ErrFenced) {
			t.Errorf("at %s: %v, want: %v", epoch, err, storage.ErrFenced)
		}
		if s.Count(t, settings, "{store} WHERE holder = 'process 7 on elsewhere'") != 1 {
			t.Errorf("at %s: the other server has lost the store", epoch)
		}
		_, _ = store.Close(context.Background()) // reports the lost connection
	}
}

// reopenAfterUnconfirmed finds the epoch raised by its own Reopen, whose connection broke during the commit.
func (s Subject) reopenAfterUnconfirmed(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	s.Execute(t, settings, "UPDATE {store} SET epoch = epoch + 1")
	next, err := store.Reopen(t.Context())
	if err != nil || next.Epoch != opening.Epoch+2 {
		t.Fatalf("reopened at epoch %d after %d: %v", next.Epoch, opening.Epoch, err)
	}
	NewWriter(store, next, 0).Must(t, Create(logA))
}

// wentBack undoes transactions while the connection stays up, as a failover behind a pooler does.
func (s Subject) wentBack(t *testing.T) {
	settings := s.Settings(t)
	store, first := s.Open(t, settings)
	defer store.Close(context.Background())
	second, err := store.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := NewWriter(store, second, 0)
	w.Must(t, Create(logA))
	for _, epoch := range []uint64{second.Epoch, first.Epoch} {
		s.Execute(t, settings, "DELETE FROM {logs}",
			fmt.Sprintf("UPDATE {store} SET epoch = %d, batch_epoch = 0, batch = 0", epoch))
		if err := w.Try(w.Append(logA, 1, 1)); err == nil || errors.Is(err, storage.ErrFenced) {
			t.Fatalf("appending to a log that the database has lost: %v", err)
		}
		next, err := store.Reopen(t.Context())
		if err != nil || next.Epoch <= w.Epoch || next.Previous != (storage.State{}) {
			t.Fatalf("reopened after epoch %d with %+v: %v", w.Epoch, next, err)
		}
		w = NewWriter(store, next, 0)
		w.Must(t, Create(logA))
	}
}

// lagging hides the last batch from connections that stay up, as a proxy does that sends reads to a standby.
func (s Subject) lagging(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 3, 10))
	w.Must(t, w.Append(logA, 3, 10))
	var f storage.Frame
	readAll := func() []error {
		_, logsErr := store.Logs(t.Context(), storage.LogID{}, 9)
		_, documentsErr := store.Documents(t.Context(), nil, nil, 9)
		_, checkErr := store.Check(t.Context(), nil, 1<<20)
		listErr := store.Read(t.Context(), &storage.Query{Log: logA, Seqs: []uint64{2, 5}}, &f)
		return []error{logsErr, documentsErr, checkErr, listErr, store.Read(t.Context(), &storage.Query{Log: logA}, &f)}
	}
	s.Execute(t, settings, "UPDATE {store} SET batch = 1", "UPDATE {records} SET log = log + 9 WHERE seq > 3")
	for i, err := range readAll() {
		if err == nil || !strings.Contains(err.Error(), "standby") {
			t.Errorf("read %d: %v", i, err)
		}
	}
	s.Execute(t, settings, "UPDATE {store} SET batch = 2", "UPDATE {records} SET log = log - 9 WHERE seq > 3")
	if err := errors.Join(readAll()...); err != nil || len(f.Records) != 6 {
		t.Errorf("%d records after it has caught up: %v", len(f.Records), err)
	}
}
