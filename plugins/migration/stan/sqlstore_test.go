package stan

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	_ "modernc.org/sqlite"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/test/kit/proptest"
)

const schema = `
CREATE TABLE ServerInfo (uniquerow INTEGER DEFAULT 1, id TEXT, proto BLOB, version INTEGER);
CREATE TABLE Clients (id TEXT, hbinbox TEXT, proto BLOB);
CREATE TABLE Channels (id INTEGER, name TEXT, maxseq INTEGER DEFAULT 0, deleted BOOL DEFAULT FALSE);
CREATE TABLE Messages (id INTEGER, seq INTEGER, data BLOB);
CREATE TABLE Subscriptions (id INTEGER, subid INTEGER, lastsent INTEGER DEFAULT 0, proto BLOB,
	deleted BOOL DEFAULT FALSE);
CREATE TABLE SubsPending (subid INTEGER, "row" INTEGER, seq INTEGER DEFAULT 0, lastsent INTEGER DEFAULT 0,
	pending BLOB, acks BLOB)`

// database returns an empty database in memory, and a function that executes statements in it.
func database(t rapid.TB) (Source, func(string, ...any)) {
	s, err := Database("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	db := s.(*sqlSource).db
	db.SetMaxOpenConns(1)
	return s, func(statement string, args ...any) {
		if _, err := db.Exec(statement, args...); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDatabaseReadsAsWritten(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		s, exec := database(t)
		defer s.Close()
		exec(schema)
		want := &contents{
			Messages: drawMessages(t), Clients: []importer.ImportedClient{{ID: "c", HeartbeatInbox: "hb"}},
			Last: rapid.Uint64Range(0, 1<<41).Draw(t, "maxseq"),
		}
		exec("INSERT INTO Clients VALUES ('c', 'hb', NULL)")
		exec("INSERT INTO Channels VALUES (1, 'orders', ?, FALSE), (2, 'gone', 0, TRUE)", want.Last)
		exec("INSERT INTO Subscriptions VALUES (1, 1, 0, ?, FALSE), (1, 2, 0, NULL, TRUE)", encodeDurable(1, 0))
		for _, m := range want.Messages {
			exec("INSERT INTO Messages VALUES (1, ?, ?)", m.Sequence, encodeMessage(m))
			want.Last = max(want.Last, m.Sequence)
		}
		pending, lastSent := map[uint64]bool{}, uint64(0)
		for row := range rapid.IntRange(0, 6).Draw(t, "rows") {
			lastSent++
			pending[lastSent] = true
			if rapid.Bool().Draw(t, "no caching") {
				exec("INSERT INTO SubsPending VALUES (1, ?, ?, 0, NULL, NULL)", row, lastSent)
				continue
			}
			acks := rapid.SliceOfN(rapid.Uint64Range(1, lastSent), 0, 2).Draw(t, "acks")
			for _, seq := range acks {
				delete(pending, seq)
			}
			sentText, _ := json.Marshal([]uint64{lastSent})
			acksText, _ := json.Marshal(acks)
			exec("INSERT INTO SubsPending VALUES (1, ?, 0, ?, ?, ?)", row, lastSent, sentText, acksText)
		}
		want.Subscriptions = append(want.Subscriptions, durable(1, lastSent, pending))
		if got, err := readAll(s, Options{}); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
		}
	})
}

func TestDatabaseFingerprintFollowsItsContents(t *testing.T) {
	t.Parallel()
	s, exec := database(t)
	defer s.Close()
	seen := map[string]bool{"": true}
	for i, statement := range []string{
		"SELECT 1", schema, // no store yet
		"INSERT INTO Channels VALUES (1, 'a', 0, FALSE)",
		"INSERT INTO Messages VALUES (1, 7, x'ff')",
		"INSERT INTO SubsPending VALUES (1, 1, 1, 0, NULL, NULL)",
	} {
		exec(statement)
		fingerprint, err := s.Fingerprint(t.Context())
		if err != nil || seen[fingerprint] != (i < 2) {
			t.Fatalf("after %q: %q, %v", statement, fingerprint, err)
		}
		seen[fingerprint] = true
	}
	if _, err := readAll(s, Options{}); err == nil || !strings.Contains(err.Error(), "table Messages, id 1, seq 7") {
		t.Fatalf("a damaged row gave %v", err)
	}
}
