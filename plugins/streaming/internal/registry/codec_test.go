package registry

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestGroupsSurviveEncoding(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		g := rapid.Make[Group]().Draw(t, "group")
		g.Saved = 0 // it is the time of the record's message, and is not encoded
		for i := range g.Members {
			seqs := rapid.SliceOf(rapid.Uint64Range(1, 1<<63)).Draw(t, "pending")
			g.Members[i].Pending = slices.Compact(slices.Sorted(slices.Values(seqs)))
		}
		var got Group
		data := encode(&g)
		if err := decode(data, &got, maxPending); err != nil || fmt.Sprint(got) != fmt.Sprint(g) {
			t.Fatalf("decoded %v, %v", got, err)
		}
		if cut := rapid.IntRange(0, len(data)-1).Draw(t, "cut"); decode(data[:cut], new(Group), maxPending) == nil {
			t.Fatal("a truncated record is accepted")
		}
	})
}

func TestStoredFormatIsStable(t *testing.T) {
	t.Parallel()
	g := &Group{ID: 1, Channel: "c", DurableName: "d", Durable: true, LastSent: 9, Members: []Member{
		{ClientID: "m", Inbox: "i", AckInbox: "a", MaxInFlight: 2, AckWait: 3, Pending: []uint64{4, 5, 9}},
	}}
	const want = "\x01\x01\x01c\x01d\x00\x01\x00\x09\x01\x01m\x01i\x01a\x02\x03\x04\x02\x04\x01\x00"
	if got := encode(g); string(got) != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(encode(&Group{Members: []Member{{Pending: []uint64{1, 2, 7}}}}))
	f.Add(encode(&Channel{Name: "foo", Founders: []Node{{"a", 1}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, key := range []string{"info", "node", "nodes", "client", "channel", "bridge", "group"} {
			first, second := newRecord(key), newRecord(key)
			if decode(data, first, 1000) != nil {
				continue
			}
			if err := decode(encode(first), second, 1000); err != nil || !bytes.Equal(encode(first), encode(second)) {
				t.Fatalf("%v became %v, %v", first, second, err)
			}
		}
	})
}
