package metalog

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func encode(e *Encoder, entry *Entry) {
	switch entry.Kind {
	case MessageID:
		e.MessageID(dedup.Entry{Hash: entry.Hash, Seq: entry.Seq, Time: entry.Time})
	case Deadline, NeverExpires:
		e.Deadline(ttl.Deadline{At: entry.Time, Seq: entry.Seq})
	case LastMessage:
		e.LastMessage(entry.Seq, entry.Time, entry.ID)
	case SourceOffset:
		e.SourceOffset(string(entry.Name), string(entry.ID), entry.Seq)
	case ExpireIDs:
		e.ExpireIDs(entry.Time)
	}
}

func drawEntry(t *rapid.T) Entry {
	seq, at := rapid.Uint64().Draw(t, "seq"), rapid.Int64Range(1, 1<<42).Draw(t, "ms")*millisecond
	id, name := rapid.SliceOf(rapid.Byte()).Draw(t, "id"), rapid.SliceOf(rapid.Byte()).Draw(t, "name")
	return rapid.SampledFrom([]Entry{
		{Kind: MessageID, Hash: dedup.Hash{seq * 3, ^seq}, Seq: seq, Time: at},
		{Kind: Deadline, Seq: seq, Time: at},
		{Kind: NeverExpires, Seq: seq},
		{Kind: LastMessage, Seq: seq, Time: at + 1, ID: id},
		{Kind: SourceOffset, Seq: seq, ID: id, Name: name},
		{Kind: ExpireIDs, Time: at + 1},
	}).Draw(t, "entry")
}

func TestEntriesSurviveEncoding(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var e Encoder
		var want, got []string
		for _, entry := range rapid.SliceOfN(rapid.Custom(drawEntry), 1, 10).Draw(t, "entries") {
			encode(&e, &entry)
			want = append(want, fmt.Sprint(entry))
		}
		for record := range e.Records {
			if err := Decode(record, func(entry *Entry) { got = append(got, fmt.Sprint(*entry)) }); err != nil {
				t.Fatal(err)
			}
			if err := Decode(record[:len(record)-1], func(*Entry) {}); !errors.Is(err, ErrMalformed) {
				t.Fatalf("decoding a truncated record: %v", err)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("decoded %v, want %v", got, want)
		}
	})
}

func FuzzDecode(f *testing.F) {
	var seed Encoder
	seed.MessageID(dedup.Entry{Seq: 1, Time: 5 * millisecond})
	seed.SourceOffset("name", "identity", 7)
	f.Add(seed.buf)
	f.Fuzz(func(t *testing.T, record []byte) {
		var again Encoder
		if err := Decode(record, func(e *Entry) { encode(&again, e) }); err != nil && !errors.Is(err, ErrMalformed) {
			t.Fatal(err)
		}
		if err := Decode(again.buf, func(*Entry) {}); err != nil {
			t.Fatalf("decoded entries do not encode again: %v", err)
		}
	})
}
