package highwater

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestMarksSurviveEncodingAndDamageInventsNone(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		want := make(Marks)
		for _, id := range rapid.SliceOfN(rapid.Byte(), 1, 5).Draw(t, "ids") {
			want[ID{3: id}] = Mark{
				rapid.Uint64Min(1).Draw(t, "last"), rapid.Int64().Draw(t, "time"), rapid.Bool().Draw(t, "drained"),
			}
		}
		text := want.Encode()
		edited := append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
		if got, invalid := Decode(edited); invalid > 0 || !maps.Equal(got, want) {
			t.Fatalf("got %v and %d invalid lines", got, invalid)
		}
		text[rapid.IntRange(0, len(text)-1).Draw(t, "at")] ^= rapid.ByteMin(1).Draw(t, "bits")
		got, _ := Decode(text)
		for id, m := range got {
			if want[id] != m {
				t.Fatalf("damage has made the mark %v", m)
			}
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(Append(nil, ID{1}, Mark{2, 3, true}))
	f.Fuzz(func(t *testing.T, text []byte) {
		marks, _ := Decode(text)
		if again, invalid := Decode(marks.Encode()); invalid > 0 || !maps.Equal(again, marks) {
			t.Errorf("%v became %v", marks, again)
		}
	})
}

func TestTableSavesOnlyChangesAndOutlastsATornLine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, FileName)
	if err := os.WriteFile(path, append(Append(nil, ID{1}, Mark{Last: 5}), "12ab"...), 0o600); err != nil {
		t.Fatal(err)
	}
	table, err := Open(dir)
	if err == nil {
		t.Error("the torn line is not reported")
	}
	expectLines := func(want int) {
		t.Helper()
		err := table.Save(table.Unsaved())
		text, _ := os.ReadFile(path)
		if err != nil || bytes.Count(text, []byte("\n")) != want {
			t.Fatalf("want %d lines: %v\n%s", want, err, text)
		}
	}
	table.Raise(ID{2}, Mark{Last: 7})
	expectLines(2)
	table.Raise(ID{1}, Mark{Last: 4})
	table.Raise(ID{2}, Mark{Last: 7})
	expectLines(2)
	table.Forget(ID{2})
	expectLines(3)
	table, err = Open(dir)
	if err != nil || !maps.Equal(table.All(), Marks{{1}: {Last: 5}}) {
		t.Errorf("got %v: %v", table.All(), err)
	}
}

func TestMarkStaysDrainedUntilItsStreamHasANewMessage(t *testing.T) {
	t.Parallel()
	table, _ := Open("")
	for _, step := range []struct{ raised, want Mark }{
		{Mark{Drained: true}, Mark{}},
		{Mark{Last: 3}, Mark{Last: 3}},
		{Mark{Last: 2, Drained: true}, Mark{Last: 3}},
		{Mark{Last: 3, Drained: true}, Mark{Last: 3, Drained: true}},
		{Mark{Last: 3}, Mark{Last: 3, Drained: true}},
		{Mark{Last: 4}, Mark{Last: 4}},
	} {
		table.Raise(ID{1}, step.raised)
		if got := table.Get(ID{1}); got != step.want {
			t.Errorf("after %+v the mark is %+v, want %+v", step.raised, got, step.want)
		}
	}
}
