package catchup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

func randomBytes(r *rand.Rand) []byte {
	b := make([]byte, r.IntN(20))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func randomRecords(r *rand.Rand) []storage.Record {
	records, seq := make([]storage.Record, r.IntN(5)), uint64(0)
	for i := range records {
		seq += 1 + r.Uint64N(1<<r.IntN(40))
		records[i] = storage.Record{
			Seq: seq, Time: int64(r.Uint64()), Subject: randomBytes(r), Header: randomBytes(r), Payload: randomBytes(r),
		}
	}
	return records
}

func randomManifest(r *rand.Rand) manifest {
	m := manifest{storage.Range{First: r.Uint64(), Last: r.Uint64()}, nil, [...]logEnd{
		{r.Uint64(), randomRecords(r)}, {r.Uint64(), randomRecords(r)},
	}}
	for range r.IntN(4) {
		d := storage.Document{Key: randomBytes(r), Value: randomBytes(r), Revision: r.Uint64()}
		m.documents = append(m.documents, d)
	}
	return m
}

func TestManifestSurvivesEncodingButNotTruncation(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		check := Check{r.Uint64(), r.Uint64(), storage.Limits{Batch: r.IntN(1000), Key: r.IntN(1000)}}
		status, m := Status{r.Uint64(), check, r.IntN(2) == 0}, randomManifest(r)
		encoded := m.append(status.append(nil))
		in := varint.NewReader(encoded)
		got, want := fmt.Sprint(readStatus(&in), readManifest(&in), finish(&in)), fmt.Sprint(status, m, nil)
		if got != want {
			t.Fatalf("decoded %s, want %s", got, want)
		}
		in = varint.NewReader(encoded[:r.IntN(len(encoded))])
		readStatus(&in)
		if readManifest(&in); finish(&in) == nil {
			t.Fatalf("a truncated manifest was accepted: %v", m)
		}
	}
}

func TestIndexPagesListEveryGap(t *testing.T) {
	t.Parallel()
	const last = 3 * indexPageMessages
	r, x := rand.New(rand.NewPCG(3, 4)), index.New(nil)
	var want, got []uint64
	for seq := uint64(1); seq <= last; seq++ {
		if r.IntN(5) == 0 || seq == 1 || seq == last {
			want = append(want, seq)
		} else {
			x.Add(seq, []byte("a"), index.NewSize(10, false))
		}
	}
	pages := 0
	for from := uint64(1); from <= last; pages++ {
		listed := ListIndex(x, storage.Range{First: from, Last: last})
		in := varint.NewReader(listed.append(nil))
		page := readIndexPage(&in)
		if err := finish(&in); err != nil || page.Hash != listed.Hash {
			t.Fatalf("decoded the hash %d, want %d: %v", page.Hash, listed.Hash, err)
		}
		for _, gap := range page.Gaps {
			for seq := gap.First; seq <= gap.Last; seq++ {
				got = append(got, seq)
			}
		}
		from = page.Range.Last + 1
	}
	if !slices.Equal(got, want) || pages != 3 {
		t.Errorf("%d pages list %d missing messages, want 3 and %d", pages, len(got), len(want))
	}
}

func TestVerifyFindsTheFirstPageThatDiffers(t *testing.T) {
	t.Parallel()
	build := func(subject string, size int) *index.Index {
		x := index.New(nil)
		x.Add(1, []byte("a"), index.NewSize(10, false))
		x.Add(2, []byte(subject), index.NewSize(size, false))
		return x
	}
	var c Copier
	for seq := uint64(1); seq <= 2; seq++ {
		c.listed = append(c.listed, ListIndex(build("b", 10), storage.Range{First: seq, Last: seq}))
	}
	if _, differs := c.Verify(build("b", 10)); differs {
		t.Error("an equal index differs")
	}
	for name, x := range map[string]*index.Index{"subject": build("c", 10), "size": build("b", 11)} {
		if from, differs := c.Verify(x); !differs || from != 2 {
			t.Errorf("another %s: differs %v from %d", name, differs, from)
		}
	}
}

func TestRequestOfAnotherVersionIsRefused(t *testing.T) {
	t.Parallel()
	request := (&request{kind: askNewest, span: everything}).encode()
	request[0]++
	if _, err := new(Source).Answer(t.Context(), request); !errors.Is(err, ErrMalformed) {
		t.Errorf("the source answered: %v", err)
	}
}

// FuzzDecode checks that no message makes a decoder panic, and that what it accepts is well-formed.
func FuzzDecode(f *testing.F) {
	m := randomManifest(rand.New(rand.NewPCG(5, 6)))
	page := IndexPage{Range: storage.Range{First: 1, Last: 9}, Gaps: []storage.Range{{First: 2, Last: 3}}}
	f.Add(m.append(nil))
	f.Add(page.append(nil))
	f.Add((&request{kind: askIndex, span: everything}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if q, err := decodeRequest(data); err == nil {
			if again, err := decodeRequest(q.encode()); again != q {
				t.Errorf("decoded %v, and after encoding it %v: %v", q, again, err)
			}
		}
		_, _, _ = DecodeCheck(&storage.Document{Value: data})
		in := varint.NewReader(data)
		if m := readManifest(&in); finish(&in) == nil {
			again := varint.NewReader(m.append(nil))
			if got := readManifest(&again); fmt.Sprint(got) != fmt.Sprint(m) {
				t.Errorf("decoded %v, and after encoding it %v", m, got)
			}
		}
		in = varint.NewReader(data)
		if p := readIndexPage(&in); finish(&in) == nil && len(p.Gaps) > 0 {
			removal := storage.Batch{Ops: []storage.Op{{Kind: storage.Remove, Ranges: p.Gaps}}}
			if err := removal.Refusal(storage.Limits{}); err != nil {
				t.Errorf("accepted gaps that a store refuses: %v", err)
			}
		}
	})
}
