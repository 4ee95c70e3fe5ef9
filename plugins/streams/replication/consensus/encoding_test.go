package consensus

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// someBytes draws nil for no bytes, as the decoder returns.
func someBytes(t *rapid.T, label string) []byte {
	if b := rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, label); len(b) > 0 {
		return b
	}
	return nil
}

func drawMembership(t *rapid.T) (m membership) {
	for range rapid.IntRange(0, 4).Draw(t, "members") {
		member := Member{rapid.String().Draw(t, "server"), rapid.Uint64().Draw(t, "incarnation")}
		m.list = append(m.list, membershipEntry{member, rapid.Bool().Draw(t, "voter")})
	}
	return m
}

func drawOp(t *rapid.T, group GroupID) storage.Op {
	number := func() uint64 { return rapid.Uint64().Draw(t, "number") }
	flag := func() bool { return rapid.Bool().Draw(t, "flag") }
	op := storage.Op{Kind: storage.OpKind(rapid.IntRange(int(storage.Create), int(storage.Accept)).Draw(t, "kind"))}
	if op.Kind == storage.Put || op.Kind == storage.Delete {
		op.Document = storage.Document{Key: someBytes(t, "key"), Value: someBytes(t, "value"), Revision: number()}
		op.Conditional, op.Expect = flag(), number()
		return op
	}
	if op.Log = rapid.Make[storage.LogID]().Draw(t, "log"); flag() {
		copy(op.Log[:], group[:])
	}
	count := rapid.IntRange(1, 3).Draw(t, "count")
	switch op.Kind {
	case storage.Create:
		op.Label = rapid.String().Draw(t, "label")
	case storage.Append, storage.Repair:
		for op.Compress = flag(); len(op.Records) < count; {
			op.Records = append(op.Records, storage.Record{
				Seq: number(), Time: int64(number()),
				Subject: someBytes(t, "subject"), Header: someBytes(t, "header"), Payload: someBytes(t, "payload"),
			})
		}
	case storage.Remove:
		for op.Erase = flag(); len(op.Ranges) < count; {
			op.Ranges = append(op.Ranges, storage.Range{First: number(), Last: number()})
		}
	case storage.TruncateBefore, storage.TruncateAfter:
		op.Seq = number()
	}
	return op
}

// checkStrict checks that every proper prefix of an encoding, an extension and a later format are refused.
func checkStrict(t *rapid.T, data []byte, decode func([]byte) error) {
	if n := rapid.IntRange(0, len(data)-1).Draw(t, "prefix"); !errors.Is(decode(data[:n]), errMalformed) {
		t.Fatalf("a prefix of %d bytes was accepted", n)
	}
	if !errors.Is(decode(append(bytes.Clone(data), 0)), errMalformed) {
		t.Fatal("a trailing byte was accepted")
	}
	if !errors.Is(decode(append([]byte{format + 1}, data[1:]...)), errFormat) {
		t.Fatal("a later format was accepted")
	}
}

func TestEntriesRoundTrip(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		group := rapid.Make[GroupID]().Draw(t, "group")
		want := entry{rapid.Uint64().Draw(t, "epoch"), rapid.Uint64().Draw(t, "number"), [][]storage.Op{}}
		var steps []step
		for range rapid.IntRange(0, 3).Draw(t, "steps") {
			s := step{local: []storage.Op{drawOp(t, group)}}
			for range rapid.IntRange(0, 3).Draw(t, "ops") {
				s.ops = append(s.ops, drawOp(t, group))
			}
			if steps = append(steps, s); len(s.ops) > 0 {
				want.steps = append(want.steps, s.ops)
			}
		}
		data := encodeEntry(group, want.leaderEpoch, want.number, steps)
		if got, err := decodeEntry(group, data); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
		checkStrict(t, data, func(data []byte) error { _, err := decodeEntry(group, data); return err })
	})
}

func drawConfirmations(t *rapid.T) (list confirmations) {
	for _, m := range drawMembership(t).list {
		entry := entryID{rapid.Uint64().Draw(t, "term"), rapid.Uint64().Draw(t, "index")}
		list = append(list, confirmation{m.Member, entry})
	}
	return list
}

func TestFramesRoundTrip(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		want := &frame{
			kind:    frameKind(rapid.IntRange(int(kindAnswer), int(kindEnd)-1).Draw(t, "kind")),
			outcome: outcome(rapid.IntRange(0, int(outcomeEnd)-1).Draw(t, "outcome")),
			group:   rapid.Make[GroupID]().Draw(t, "group"), position: someBytes(t, "position"),
			body: someBytes(t, "body"), confirmed: drawConfirmations(t),
		}
		for _, n := range []*uint64{
			&want.call, &want.lineage, &want.generation, &want.from, &want.to, &want.term, &want.index, &want.logTerm,
			&want.commit, &want.applied, &want.replicated, &want.stateSize,
		} {
			*n = rapid.Uint64().Draw(t, "number")
		}
		shared := &want.transfer
		switch want.kind {
		case kindFetch:
			shared = &want.anyState
		case kindAnswer:
			shared = &want.reading
		}
		for _, flag := range []*bool{&want.success, shared, &want.complete, &want.hasLeader, &want.full, &want.opening} {
			*flag = rapid.Bool().Draw(t, "flag")
		}
		for i := range rapid.Uint64Range(0, 3).Draw(t, "entries") {
			e := rapid.SampledFrom([]raft.Log{
				{Type: raft.LogNoop},
				{Type: raft.LogCommand, Data: append(someBytes(t, "data"), 1)},
				{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(drawMembership(t).configuration())},
			}).Draw(t, "entry")
			e.Index, e.Term = want.index+1+i, rapid.Uint64().Draw(t, "term")
			want.entries = append(want.entries, &e)
		}
		if got, err := decodeFrame(want.encode()); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
		parts := want.encodeParts(rapid.IntRange(1, 8).Draw(t, "uncopied"))
		if !bytes.Equal(bytes.Join(parts, nil), want.encode()) {
			t.Fatalf("the parts %x differ from the whole %x", parts, want.encode())
		}
		checkStrict(t, want.encode(), func(data []byte) error { _, err := decodeFrame(data); return err })
	})
}

func TestDocumentsRoundTrip(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		at := position{members: drawMembership(t), confirmed: drawConfirmations(t)}
		v := vote{votedFor: rapid.String().Draw(t, "candidate")}
		for _, n := range []*uint64{
			&at.index, &at.term, &at.leaderEpoch, &at.number, &at.erase, &at.wholeAt, &at.members.index,
			&v.lineage, &v.generation, &v.storeIncarnation, &v.incarnation, &v.term, &v.votedTerm,
		} {
			*n = rapid.Uint64().Draw(t, "number")
		}
		var b recovery.Bits
		for _, flag := range []*bool{
			&b.Incomplete, &b.Partial, &b.Diverged, &b.SetAside, &b.Unloaded, &b.PutBack, &b.Provisional, &v.left,
		} {
			*flag = rapid.Bool().Draw(t, "flag")
		}
		at.state = b.State()
		if got, err := decodePosition(at.encode()); err != nil || !reflect.DeepEqual(got, at) {
			t.Fatalf("got %+v, %v, want %+v", got, err, at)
		}
		if got, err := decodeVote(v.encode()); err != nil || got != v {
			t.Fatalf("got %+v, %v, want %+v", got, err, v)
		}
		checkStrict(t, at.encode(), func(data []byte) error { _, err := decodePosition(data); return err })
		checkStrict(t, v.encode(), func(data []byte) error { _, err := decodeVote(data); return err })
	})
}

// samples returns one encoding of each kind, in the order of formatOne.
func samples() [][]byte {
	group, members := GroupID{7}, votersOf(3, Member{"a", 1})
	ops := []storage.Op{
		{Kind: storage.Append, Log: storage.LogID{0: 7, 15: 1},
			Records: []storage.Record{{Seq: 9, Time: -2, Payload: []byte("p")}}},
		{Kind: storage.Remove, Log: storage.LogID{8}, Ranges: []storage.Range{{First: 2, Last: 4}}, Erase: true},
		putDocument([]byte("k"), []byte("v")),
	}
	f := frame{kind: kindAppend, group: group, call: 2, from: 3, to: 4, term: 5, index: 6, logTerm: 5, commit: 6,
		entries: []*raft.Log{
			{Term: 5, Data: []byte("x")},
			{Term: 5, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members.configuration())},
		}}
	at := position{index: 9, term: 2, leaderEpoch: 4, number: 5, members: members}
	at.note(recovery.CopyBegan)
	v := vote{lineage: 1, storeIncarnation: 2, incarnation: 3, term: 4, votedTerm: 4, votedFor: "1/a"}
	return [][]byte{encodeEntry(group, 4, 5, []step{{ops: ops}}), f.encode(), at.encode(), v.encode()}
}

// formatOne is what servers of different versions exchange and store. A change needs a new format number.
var formatOne = []string{
	"0104050103030101010903000001700404080000000000000000000000000000000102020700016b01760100",
	"010300070000000000000000000000000000020000030000000000000004000000000000000506050600000002" +
		"05630178056d0c0101610100000000000000010000",
	"010902040500000303010161010000000000000001",
	"01010002000000000000000300000000000000040403312f6100",
}

func TestFormatIsStable(t *testing.T) {
	t.Parallel()
	for i, data := range samples() {
		if got := hex.EncodeToString(data); got != formatOne[i] {
			t.Errorf("sample %d is encoded as %s", i, got)
		}
	}
}

// FuzzDecode checks that no input crashes a decoder, and that what is accepted survives another round trip.
func FuzzDecode(f *testing.F) {
	for _, data := range samples() {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if first, err := decodeFrame(data); err == nil {
			if second, err := decodeFrame(first.encode()); err != nil || !reflect.DeepEqual(first, second) {
				t.Errorf("frame %+v became %+v, %v", first, second, err)
			}
		}
		if first, err := decodeLeaderState(data); err == nil {
			if second, err := decodeLeaderState(first.encode()); err != nil || first != second {
				t.Errorf("leader state %+v became %+v, %v", first, second, err)
			}
		}
		if first, err := decodeEntry(GroupID{7}, data); err == nil {
			for _, ops := range first.steps {
				second, err := decodeEntry(GroupID{7}, encodeEntry(GroupID{7}, 1, 1, []step{{ops: ops}}))
				if err != nil || len(ops) > 0 && !reflect.DeepEqual(second.steps[0], ops) {
					t.Errorf("step %+v became %+v, %v", ops, second, err)
				}
			}
		}
		if first, err := decodePosition(data); err == nil {
			if second, err := decodePosition(first.encode()); err != nil || !reflect.DeepEqual(first, second) {
				t.Errorf("position %+v became %+v, %v", first, second, err)
			}
		}
		if first, err := decodeVote(data); err == nil {
			if second, err := decodeVote(first.encode()); err != nil || first != second {
				t.Errorf("vote %+v became %+v, %v", first, second, err)
			}
		}
	})
}
