package transfer

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// damagedDocuments is a store that cannot read the documents whose keys end in "damaged".
type damagedDocuments struct{ storage.Store }

func (s damagedDocuments) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	list, err := s.Store.Documents(ctx, from, to, n)
	for i, d := range list {
		if bytes.HasSuffix(d.Key, []byte("damaged")) {
			return list[:i], &storage.DamageError{Key: d.Key}
		}
	}
	return list, err
}

func TestReplaceDeletesNewerConsumersDespiteDamagedDocuments(t *testing.T) {
	t.Parallel()
	untouched, replaced := store.StreamID{1}, store.StreamID{2}
	from, to := open(t, nil), open(t, nil)
	addReplica(t, from, replaced, 3, "saved")
	addReplica(t, to, untouched, 1, "damaged")
	addReplica(t, to, replaced, 5, "saved")
	var newer [][]byte
	for _, name := range []string{"before", "damaged", "later"} {
		d := storage.Document{Key: fmt.Appendf(nil, "c/%x/%s", replaced, name), Value: []byte("{}"), Revision: 1}
		newer = append(newer, d.Key)
		err := Target{to.Store, reopened(t, to)}.Write(t.Context(), storage.Op{Kind: storage.Put, Document: d})
		if err != nil {
			t.Fatal(err)
		}
	}
	backup := bytes.NewReader(backupOf(t, from, nil))
	report, err := Restore(t.Context(), backup, Target{damagedDocuments{to.Store}, reopened(t, to)}, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	expectReplicas(t, to.Store, "1 has 1", "2 has 3", "1 has damaged", "2 has saved")
	if !slices.EqualFunc(report.DeletedConsumers, newer, bytes.Equal) {
		t.Errorf("the report names %q, want %q", report.DeletedConsumers, newer)
	}
}

func TestReplaceOverwritesADamagedDocument(t *testing.T) {
	t.Parallel()
	id := store.StreamID{1}
	from, to := open(t, nil), open(t, nil)
	addReplica(t, from, id, 3, "damaged")
	addReplica(t, to, id, 5, "damaged")
	backup := bytes.NewReader(backupOf(t, from, nil))
	_, err := Restore(t.Context(), backup, Target{damagedDocuments{to.Store}, reopened(t, to)}, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	expectReplicas(t, to.Store, "1 has 3", "1 has damaged")
}
