package sqlite

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

// The log is made longer when it has outgrown what it was given, up to the size at which it is written from its beginning.
func TestRoom(t *testing.T) {
	r := prefill{path: filepath.Join(t.TempDir(), "wal"), limit: journalSize}
	r.keep() // there is no log yet
	written := bytes.Repeat([]byte{1}, 100)
	for _, step := range []struct{ given, length, want int64 }{
		{0, 100, 200}, {200, 200, 200}, {200, 201, 402}, {402, 100, 200}, {402, journalSize - 1, journalSize}, {journalSize, journalSize + 1, journalSize + 1},
		{402, journalSize, journalSize}, {402, journalSize + 1, journalSize + 1}, {402, 3 * journalSize, 3 * journalSize},
	} {
		r.size = step.given
		if err := os.WriteFile(r.path, written, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(r.path, step.length); err != nil {
			t.Fatal(err)
		}
		r.keep()
		if info, err := os.Stat(r.path); err != nil || info.Size() != step.want {
			t.Errorf("a log of %d bytes became one of %d (%v), want %d", step.length, info.Size(), err, step.want)
		}
	}
	if content, err := os.ReadFile(r.path); err != nil || !bytes.HasPrefix(content, written) {
		t.Errorf("what was in the log has changed (%v)", err)
	}
}

// A log with room at its end is read as far as it was written, here by somebody who finds it as a crash has left it.
func TestRoomIsTheEnd(t *testing.T) {
	settings := subject.Settings(t)
	store, opening := subject.Open(t, settings)
	defer store.Close(context.Background())
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(logs[0]))
	for range 20 {
		w.Must(t, w.Append(logs[0], 100, 100))
	}
	file := fileOf(t, settings)
	crashed := filepath.Join(t.TempDir(), "crashed.db")
	zeros := 0
	for _, end := range []string{"", "-wal"} {
		content, err := os.ReadFile(file + end)
		if err != nil {
			t.Fatal(err)
		}
		zeros = len(content) - len(bytes.TrimRight(content, "\x00"))
		if err := os.WriteFile(crashed+end, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if zeros < 4096 {
		t.Errorf("the log ends with %d zeros: there is no room", zeros)
	}
	again, opening := subject.Open(t, `{"file": "`+filepath.ToSlash(crashed)+`"}`)
	defer again.Close(context.Background())
	if opening.Previous.Records != w.Seq {
		t.Errorf("%d records are there, want %d", opening.Previous.Records, w.Seq)
	}
}
