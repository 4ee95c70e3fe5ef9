package transfer

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// dying is a store that takes only so many batches.
type dying struct {
	storage.Store
	left int
}

func (d *dying) Submit(b *storage.Batch, done func(error)) error {
	if d.left--; d.left < 0 {
		return context.Canceled
	}
	return d.Store.Submit(b, done)
}

func backupOf(t *testing.T, from Target, selected Selection) []byte {
	t.Helper()
	var file bytes.Buffer
	if _, err := Backup(t.Context(), from.Store, selected, &file, nil); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// After whichever batch a transfer ends, the store tells so, and the same transfer can be done again.
func TestInterruptedAndRepeated(t *testing.T) {
	from := original(t)
	lines := exported(t, from.Store, shortened)
	backup := backupOf(t, from, func(l *storage.LogInfo) bool { return l.ID == shortened || l.ID == holes })
	for name, run := range map[string]func(Target) (*Report, error){
		"import":  func(to Target) (*Report, error) { return Import(t.Context(), bytes.NewReader(lines), to, nil) },
		"restore": func(to Target) (*Report, error) { return Restore(t.Context(), bytes.NewReader(backup), to, false, nil) },
		"replace": func(to Target) (*Report, error) { return Restore(t.Context(), bytes.NewReader(backup), to, true, nil) },
	} {
		s := openStore(t, nil)
		session, _ := s.Session()
		for batches := 1; ; batches++ {
			_, err := run(Target{&dying{session, batches}, reopened(t, Target{Store: session})})
			if err == nil {
				break
			}
			reopened(t, Target{Store: session}) // waits for the batches
			if state := s.Finished(t.Context()); !errors.Is(err, context.Canceled) || !errors.Is(state, store.ErrUnfinished) {
				t.Fatalf("%s, after %d batches: %v; the store says %v", name, batches, err, state)
			}
		}
		if err := s.Finished(t.Context()); err != nil || !bytes.Equal(exported(t, session, shortened), lines) {
			t.Errorf("%s is not complete: %v", name, err)
		}
	}
}

func TestRestoreRefusedForDocumentWritesNothing(t *testing.T) {
	to := open(t, nil)
	if err := to.Write(t.Context(), storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("key 7"), Revision: 1}}); err != nil {
		t.Fatal(err)
	}
	before := said(t, to.Store, true)
	_, err := Restore(t.Context(), bytes.NewReader(backupOf(t, original(t), nil)), Target{to.Store, reopened(t, to)}, false, nil)
	if after := said(t, to.Store, true); !errors.Is(err, ErrExists) || after != before {
		t.Errorf("%v, and the store has\n%s", err, after)
	}
}
