package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

var (
	awaited  = store.StreamID{1}
	healed   = store.StreamID{2}
	created  = store.StreamID{3}
	unlisted = store.StreamID{4} // it was set aside, but the catalogue was lost
)

// addReplica writes a replica with some messages, and a consumer.
func addReplica(t *testing.T, to Target, r store.StreamID, messages int, consumer string) {
	t.Helper()
	document := storage.Document{Key: fmt.Appendf(nil, "c/%x/%s", r, consumer), Value: []byte("{}"), Revision: 1}
	err := Target{to.Store, reopened(t, to)}.Write(t.Context(),
		storage.Op{Kind: storage.Create, Log: r.MessageLog()},
		storage.Op{Kind: storage.Create, Log: storage.LogID(append(r[:], 2))},
		storage.Op{Kind: storage.Append, Log: r.MessageLog(), Records: records(1, messages)},
		storage.Op{Kind: storage.Put, Document: document})
	if err != nil {
		t.Fatal(err)
	}
}

// expectReplicas compares a store's documents and message counts, which it describes by the first byte of each ID.
func expectReplicas(t *testing.T, s storage.Reader, want ...string) {
	t.Helper()
	var got []string
	logsErr := storage.EachLog(t.Context(), s, func(l *storage.LogInfo) error {
		if l.Count > 0 {
			got = append(got, fmt.Sprintf("%d has %d", l.ID[0], l.Count))
		}
		return nil
	})
	documentsErr := storage.EachDocument(t.Context(), s, func(d *storage.Document) error {
		r, _ := store.StreamOfDocument(d.Key)
		got = append(got, fmt.Sprintf("%d has %s", r[0], d.Key[bytes.LastIndexByte(d.Key, '/')+1:]))
		return nil
	})
	if err := errors.Join(logsErr, documentsErr); err != nil || !slices.Equal(got, want) {
		t.Errorf("the store holds %q, want %q: %v", got, want, err)
	}
}

func TestNewerStreamsJoinThoseThatWerePutBackDespiteInterruptions(t *testing.T) {
	t.Parallel()
	from := open(t, nil)
	addReplica(t, from, awaited, 12, "partial")
	addReplica(t, from, healed, 7, "new")
	addReplica(t, from, created, 4, "new")
	addReplica(t, from, unlisted, 1, "partial")
	backup := backupOf(t, from, nil)
	s := openStore(t, nil)
	session, _ := s.Session()
	to := Target{Store: session}
	addReplica(t, to, awaited, 10, "old")
	addReplica(t, to, healed, 5, "old")
	addReplica(t, to, unlisted, 3, "old")
	for batches := 1; ; batches++ {
		setAside := []store.StreamID{awaited, created} // the files that were put back are too old to have the second
		dies := Target{&dying{session, batches}, reopened(t, to)}
		report, kept, err := RestoreNewer(t.Context(), bytes.NewReader(backup), dies, setAside, nil)
		if err == nil {
			if len(report.Logs) != 4 || report.Records != 11 || report.Documents != 2 {
				t.Errorf("the report is %+v", report)
			}
			if !slices.Equal(kept, []store.StreamID{awaited, unlisted}) {
				t.Errorf("kept %x", kept)
			}
			break
		}
		reopened(t, to) // waits for the batches
		state := s.Finished(t.Context())
		if !errors.Is(err, context.Canceled) || !errors.Is(state, store.ErrUnfinished) {
			t.Fatalf("after %d batches: %v; the store says %v", batches, err, state)
		}
	}
	expectReplicas(t, session, "1 has 10", "2 has 7", "3 has 4", "4 has 3",
		"1 has old", "2 has new", "3 has new", "4 has old")
}
