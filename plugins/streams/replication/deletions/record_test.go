package deletions

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
)

func numbered(n int) (id ID) {
	binary.BigEndian.PutUint64(id[:], uint64(n))
	return id
}

func reopen(t *testing.T, dir string) *Record {
	t.Helper()
	r, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTheLatestDeletionsSurviveARestartAndATornWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var content []byte
	for n := range 2*Kept - 2 {
		id := numbered(n)
		content = append(content, id[:]...)
	}
	if err := os.WriteFile(filepath.Join(dir, fileName), append(content, "torn"...), 0o600); err != nil {
		t.Fatal(err)
	}
	for n := 2*Kept - 2; n <= 2*Kept; n++ {
		if err := reopen(t, dir).Add(numbered(n)); err != nil {
			t.Fatal(err)
		}
	}
	r := reopen(t, dir)
	for n := range 2*Kept + 2 {
		if want := n >= Kept && n <= 2*Kept; r.Has(numbered(n)) != want {
			t.Fatalf("deletion %d is known: %v", n, !want)
		}
	}
}
